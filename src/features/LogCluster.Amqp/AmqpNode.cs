using LogCluster.Amqp.Management;
using LogCluster.Core.Security;
using LogCluster.Node.Controllers;
using LogCluster.Node.Settings;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp;

/// <summary>Serves the RabbitMQ management API on a broker, through the queue service. Thread-safe.</summary>
public sealed class AmqpNode(QueueNode service)
{
    private const int RetryPauseMs = 500;

    /// <summary>Serves a call of the management API, with the permissions of its caller.</summary>
    public async Task<ManagementResponse> ManageAsync(ManagementRequest request) =>
        await ManagementApi.ServeAsync(await service.OpenFrontendAsync(), request);

    /// <summary>
    /// Returns this node's RabbitMQ metrics in the Prometheus text format; null for an unknown path. Throws <see cref="IOException"/> if
    /// the node is isolated or unresponsive.
    /// </summary>
    public Task<string?> ScrapeAsync(string path, string query) => new PrometheusScrape(service.Frontend).RenderAsync(path, query);

    /// <summary>
    /// Installs the startup definitions and the default user, waiting for other nodes without a timeout. Throws
    /// <see cref="BrokerConfigurationException"/> with a one-sentence message.
    /// </summary>
    public async Task InstallAsync(Installation installation, CancellationToken stop)
    {
        while (true)
        {
            try
            {
                await installation.RunAsync(await RequireFrontendAsync()).WaitAsync(stop);
                return;
            }
            catch (Exception e) when (e.IsControllerFault() && !service.Context.IsStopped)
            {
                await service.Context.PauseAsync(RetryPauseMs).WaitAsync(stop);
            }
        }
    }

    /// <summary>
    /// Creates SCRAM credentials for a user that has only a RabbitMQ password hash, if the password matches that hash. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    public async Task CompletePasswordAsync(Caller caller, string password)
    {
        try
        {
            var call = new ApiCall(await RequireFrontendAsync(), new(caller, "PUT", "users"));
            await call.Users.CompletePasswordAsync(caller.Principal.Name, password);
        }
        catch (Exception e) when (e is AmqpException || e.IsControllerFault())
        {
            throw new IOException(e.Message, e);
        }
    }

    private async Task<QueueFrontend> RequireFrontendAsync() =>
        await service.OpenFrontendAsync() ?? throw new IOException("The node cannot serve AMQP now.");
}
