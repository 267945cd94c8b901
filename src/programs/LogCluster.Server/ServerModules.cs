using LogCluster.Amqp.Management;
using LogCluster.Broker;
using LogCluster.RocketMq.Grpc;

namespace LogCluster.Server;

/// <summary>Lists the features of the node binary: the broker's modules, and those that require Kestrel.</summary>
internal static class ServerModules
{
    public static NodeModules Default { get; } = Create(installation: null);

    /// <inheritdoc cref="NodeModules.Create"/>
    public static NodeModules Create(Installation? installation) => NodeModules.Create(installation).With(new RocketMqGrpcModule());
}
