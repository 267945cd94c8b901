using Microsoft.Extensions.Logging;

namespace LogCluster.RocketMq.Runtime;

/// <summary>The log events of the RocketMQ protocol.</summary>
internal static partial class RocketMqEvents
{
    [LoggerMessage(
        EventId = EventIds.RocketMqListening,
        Level = LogLevel.Information,
        Message = "RocketMQ clients can connect to {Listener}"
    )]
    public static partial void LogRocketMqListening(this ILogger logger, string listener);

    [LoggerMessage(
        EventId = EventIds.RocketMqPortShared,
        Level = LogLevel.Warning,
        Message = "RocketMQ clients of listener {Listener} will not fail over if this node freezes, because its name server and broker "
            + "share a port. Set rocketmq.broker.listeners or rocketmq.advertised.address"
    )]
    public static partial void LogRocketMqPortShared(this ILogger logger, string listener);

    [LoggerMessage(
        EventId = EventIds.RocketMqRequestDropped,
        Level = LogLevel.Warning,
        Message = "The RocketMQ request {Request} of {Principal} at {Remote} failed, and the client cannot be notified: {Reason}"
    )]
    public static partial void LogRocketMqRequestDropped(
        this ILogger logger,
        string request,
        string principal,
        string remote,
        string reason
    );

    [LoggerMessage(
        EventId = EventIds.RocketMqLookupIncomplete,
        Level = LogLevel.Warning,
        Message = "A RocketMQ lookup in {Resource} stopped before it had searched all messages. Specify a shorter time range"
    )]
    public static partial void LogRocketMqLookupIncomplete(this ILogger logger, string resource);
}
