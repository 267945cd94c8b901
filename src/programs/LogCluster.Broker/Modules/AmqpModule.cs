using LogCluster.Amqp;
using LogCluster.Amqp.Connections;
using LogCluster.Amqp.Management;
using LogCluster.Amqp10;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.QueueService;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Broker.Modules;

/// <summary>The module for declared queues, served through AMQP 0-9-1, AMQP 1.0 and the RabbitMQ management API.</summary>
/// <param name="installation">The definitions to install before the listeners open, so that the first client finds them.</param>
internal sealed class AmqpModule(Installation? installation) : INodeModule
{
    public static ListenerKind Listener { get; } =
        new("amqp.listeners", DefaultPort: 5672, "AMQP clients")
        {
            PortVariable = "RABBITMQ_NODE_PORT",
            Advice = "RabbitMQ clients connect to amqp://{credentials}@{address}",
        };

    public IReadOnlyList<ListenerKind> Listeners { get; } =
    [
        Listener,
        new("amqp.management.listener", DefaultPort: 15672, "management API")
        {
            IsHttp = true,
            Requires = Listener,
            Advice = "The RabbitMQ management API is at http://{address}/api/overview",
        },
    ];

    public void Install(ModuleHost host)
    {
        var queues = host.Parts.Add(new QueueServicePart(host));
        host.Parts.Add(new ManagementPart(host, queues, Listener, installation)).Register();
        host.Listen(
            Listener,
            AmqpContext.ClientId,
            () => queues.Require().Serve(new Amqp10Protocol(), new AmqpProtocol()),
            host.Node.Runtime.Logging.Of(LogArea.Node).LogAmqpListening
        );
    }
}
