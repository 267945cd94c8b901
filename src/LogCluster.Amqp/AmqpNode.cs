using LogCluster.Amqp.Connections;
using LogCluster.Amqp.Management;
using LogCluster.Networking;
using LogCluster.QueueService;

namespace LogCluster.Amqp;

/// <summary>RabbitMQ's two protocols on a broker: AMQP 0-9-1, and the management API. Both only call the service. Thread-safe.</summary>
public sealed class AmqpNode(QueueNode service)
{
    public ISessionProtocol Protocol { get; } = new AmqpProtocol(service.Context, service.OpenGatewayAsync);

    /// <summary>Serves a call of the management API, with the rights of its caller.</summary>
    public async Task<ManagementResponse> ManageAsync(ManagementRequest request) =>
        await ManagementApi.ServeAsync(await service.OpenGatewayAsync(), request);
}
