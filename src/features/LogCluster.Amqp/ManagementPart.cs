using LogCluster.Amqp.Management;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService;
using LogCluster.Rules;

namespace LogCluster.Amqp;

/// <summary>Hosts RabbitMQ's management API, users and startup definitions on a node. Thread-safe.</summary>
/// <param name="listener">The listener kind of AMQP clients.</param>
/// <param name="installation">The definitions to install before the listeners open, so that the first client finds them.</param>
public sealed class ManagementPart(ModuleHost host, QueueServicePart queues, ListenerKind listener, Installation? installation) : INodePart
{
    private MetadataImage Image => host.Node.Replication.Image;

    /// <summary>Registers the handlers of the management calls.</summary>
    public void Register()
    {
        var services = host.Services;
        services.BrokerCalls.Add(RpcCalls.ReadAmqp, (call, context) => ManageForToolAsync(context.Sender.Caller, "GET", call));
        services.BrokerCalls.Add(RpcCalls.ChangeAmqp, (call, context) => ManageForToolAsync(context.Sender.Caller, call.Method, call));
        host.AddControllerCall(RpcCalls.AlterAmqpCatalog, (controller, request) =>
            controller.AlterAmqpCatalogAsync(request, services.Metadata.Current)
        );
    }

    /// <inheritdoc cref="AmqpNode.ManageAsync"/>
    public Task<ManagementResponse> ManageAsync(ManagementRequest request) => new AmqpNode(queues.Require()).ManageAsync(request);

    /// <inheritdoc cref="AmqpNode.ScrapeAsync"/>
    public Task<string?> ScrapeAsync(string path, string query) => new AmqpNode(queues.Require()).ScrapeAsync(path, query);

    /// <summary>
    /// Throws <see cref="BrokerConfigurationException"/> if RabbitMQ permissions exist, but no authorizer is configured. RabbitMQ settings
    /// enable one implicitly, so removing an environment variable or adding one security setting would otherwise open every queue.
    /// </summary>
    public void CheckMetadata()
    {
        if (
            host.Services.Settings.ListenersOf(listener).Any()
            && !host.Node.Config.IsGiven("authorizer.class.name")
            && Image.Acls.Catalog.Entries.Any(entry => entry.Key.Kind == CatalogKind.Permission)
        )
            throw new BrokerConfigurationException(
                "This cluster has RabbitMQ permissions, but these settings enable no authorizer. Restore the previous settings, "
                    + "or set authorizer.class.name; an empty value lets every client access all queues."
            );
    }

    public async Task OnUnfencedAsync(CancellationToken stop)
    {
        if (installation is null)
            return;
        // If this node has replaced the last Kafka node, the controller is about to raise the level that users require.
        await host.Services.Metadata.WaitUntilAsync(image => image.IsFinalizedAt(ReleaseLevel.V011)).WaitAsync(stop);
        await new AmqpNode(queues.Require()).InstallAsync(installation, stop);
    }

    /// <inheritdoc cref="AmqpNode.CompletePasswordAsync"/>
    public Task CompletePasswordAsync(Caller caller, string password) =>
        Image.Credentials.Users.GetValueOrDefault(caller.Principal.Name)?.Values.Any(one => one.RabbitHash is [_, ..]) == true
            ? new AmqpNode(queues.Require()).CompletePasswordAsync(caller, password)
            : Task.CompletedTask;

    /// <summary>
    /// Serves a RabbitMQ management API call from logctl or the console. It never starts the queue service. Only a PUT, or listing the
    /// virtual hosts, creates the topology.
    /// </summary>
    private async Task<RpcResult<HttpReply>> ManageForToolAsync(Caller caller, string method, HttpCall call)
    {
        if (queues.Built is not { } service)
            return new HttpReply();
        var request = new ManagementRequest(caller, method, call.Target)
        {
            ReadBodyAsync = () => Task.FromResult(call.Body),
            IsFromTool = true,
        };
        var isServed = method == "PUT" || request.Path is ["vhosts"] || Image.FindTopic(SystemTopic.AmqpTopology.Name) is not null;
        var response = isServed ? await new AmqpNode(service).ManageAsync(request) : ManagementResponse.Missing;
        return new HttpReply { Status = response.Status, Body = response.Body };
    }
}
