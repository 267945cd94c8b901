using LogCluster.Amqp;
using LogCluster.Amqp.Connections;
using LogCluster.Amqp.Management;
using LogCluster.Amqp10;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Coordination;
using LogCluster.Node.Rpc;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Broker.Parts;

/// <summary>
/// The queue service of a node, with AMQP on top. It is built only when this broker has an AMQP listener, or the cluster has an AMQP
/// topology. Thread-safe.
/// </summary>
internal sealed class NodeAmqp(PartEnvironment node) : INodePart, IQueueDeclarations, IDisposable
{
    private readonly Lock _lock = new();
    private readonly List<LeaderRouter> _routers = [];
    private Func<LeaderRouter, AmqpContext>? _createContext;
    private MetadataImage? _image;
    private volatile QueueNode? _built;

    public AmqpFailpoints Failpoints => node.Probe.Amqp;

    /// <inheritdoc cref="QueueNode.Outage"/>
    public string? Outage => _built?.Outage;

    long IQueueDeclarations.Version => _built?.DeclarationsVersion ?? -1;

    bool IQueueDeclarations.IsDeclared(string groupId) => QueueIdOf(groupId) is not null;

    bool IQueueDeclarations.OwnsTopic(string topic) =>
        QueueResources.QueueIdOf(ConfigResource.Topic(topic), node.Replication.Image) is not null;

    QueueDeclaration? IQueueDeclarations.Find(string groupId) => QueueIdOf(groupId) is { } id ? _built?.DeclarationOf(id) : null;

    /// <summary>Supplies the broker's services once they exist, and builds the queue service if the cluster has an AMQP topology.</summary>
    /// <param name="createContext">Creates the AMQP context from the router for published messages.</param>
    public void Open(Func<LeaderRouter, AmqpContext> createContext)
    {
        lock (_lock)
        {
            _createContext = createContext;
            BuildIfUsed();
        }
    }

    /// <summary>Returns the protocol handler for an AMQP listener. Call <see cref="Open"/> first.</summary>
    public ISessionProtocol Serve() => Require().Serve(new Amqp10Protocol(), new AmqpProtocol());

    /// <inheritdoc cref="AmqpNode.ManageAsync"/>
    public Task<ManagementResponse> ManageAsync(ManagementRequest request) => new AmqpNode(Require()).ManageAsync(request);

    /// <summary>
    /// Throws <see cref="BrokerConfigurationException"/> if RabbitMQ permissions exist, but no authorizer is configured. RabbitMQ settings
    /// enable one implicitly, so removing an environment variable or adding one security setting would otherwise open every queue.
    /// </summary>
    public void RequireEnforcement(NodeConfig config)
    {
        if (
            !config.IsGiven("authorizer.class.name")
            && node.Replication.Image.Acls.Catalog.Entries.Any(entry => entry.Key.Kind == CatalogKind.Permission)
        )
            throw new BrokerConfigurationException(
                "This cluster has RabbitMQ permissions, but these settings enable no authorizer. Restore the previous settings, "
                    + "or set authorizer.class.name; an empty value lets every client access all queues."
            );
    }

    /// <inheritdoc cref="AmqpNode.InstallAsync"/>
    public Task InstallAsync(Installation installation, CancellationToken stop) => new AmqpNode(Require()).InstallAsync(installation, stop);

    /// <inheritdoc cref="AmqpNode.CompletePasswordAsync"/>
    public Task CompletePasswordAsync(Caller caller, string password) =>
        node.Replication.Image.Credentials.Users.GetValueOrDefault(caller.Principal.Name)?.Values.Any(one => one.RabbitHash is [_, ..])
        == true
            ? new AmqpNode(Require()).CompletePasswordAsync(caller, password)
            : Task.CompletedTask;

    /// <summary>
    /// Serves a RabbitMQ management API call from logctl or the console. It never starts the queue service. Only a PUT, or listing the
    /// virtual hosts, creates the topology.
    /// </summary>
    private async Task<RpcResult<HttpReply>> ManageForToolAsync(Caller caller, string method, HttpCall call)
    {
        if (_built is not { } service)
            return new HttpReply();
        var request = new ManagementRequest(caller, method, call.Target)
        {
            ReadBodyAsync = () => Task.FromResult(call.Body),
            IsFromTool = true,
        };
        var isServed =
            method == "PUT" || request.Path is ["vhosts"] || node.Replication.Image.FindTopic(SystemTopic.AmqpTopology.Name) is not null;
        var response = isServed ? await new AmqpNode(service).ManageAsync(request) : ManagementResponse.Missing;
        return new HttpReply { Status = response.Status, Body = response.Body };
    }

    /// <summary>Registers the handlers of the AMQP calls.</summary>
    public void Register(RpcTable table)
    {
        table.Add(RpcCalls.ReadAmqp, (call, context) => ManageForToolAsync(context.Sender.Caller, "GET", call));
        table.Add(RpcCalls.ChangeAmqp, (call, context) => ManageForToolAsync(context.Sender.Caller, call.Method, call));
        table.Add(RpcCalls.SendLinkFrame, request => new() { IsAccepted = _built?.Receive(request.Frame) ?? false });
    }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        lock (_lock)
        {
            _image = image;
            _built?.Apply(image, touched);
            BuildIfUsed();
        }
    }

    public void OnLogRecovered() => _built?.OnLogRecovered();

    public Task DrainAsync() => _built?.DrainAsync() ?? Task.CompletedTask;

    public Task AbortWaitsAsync()
    {
        Dispose();
        return _built?.StopAsync() ?? Task.CompletedTask;
    }

    public Task StopAsync() => _built?.WaitUntilStoppedAsync() ?? Task.CompletedTask;

    public void Dispose()
    {
        lock (_lock)
            _createContext = null;
        _routers.ForEach(router => router.Dispose());
    }

    /// <summary>
    /// Returns the id of the declared queue that uses a group, or null. Without an AMQP topology, the group's settings are ignored.
    /// </summary>
    private string? QueueIdOf(string groupId) =>
        node.Replication.Image is var image && image.FindTopic(SystemTopic.AmqpTopology.Name) is not null
            ? QueueResources.QueueIdOf(new(ConfigResource.GroupType, groupId), image)
            : null;

    /// <summary>Returns the queue service, and builds it on first use. Call <see cref="Open"/> first.</summary>
    public QueueNode Require()
    {
        lock (_lock)
            return _built ??= Build();
    }

    private void BuildIfUsed()
    {
        if (_createContext is not null && _image?.FindTopic(SystemTopic.AmqpTopology.Name) is not null)
            _built ??= Build();
    }

    private QueueNode Build()
    {
        var service = new QueueNode(
            _createContext!(OpenRouter("amqp-writes", NodeQueues.RequestTimeout)),
            OpenRouter("amqp-links", RpcCalls.SendLinkFrame.Timeout)
        );
        if (_image is not null)
            service.Apply(_image, [.. _image.Topics.Values.Select(topic => topic.Id)]);
        return service;
    }

    private LeaderRouter OpenRouter(string name, TimeSpan timeout)
    {
        _routers.Add(new(node.Self, name, timeout, node.Replication, node.Runtime));
        return _routers[^1];
    }
}
