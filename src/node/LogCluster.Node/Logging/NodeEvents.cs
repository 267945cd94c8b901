using LogCluster.Core;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Logging;

/// <summary>The log messages for node startup, shutdown and ignored settings.</summary>
public static partial class NodeEvents
{
    [LoggerMessage(
        EventId = EventIds.NodeStarted,
        Level = LogLevel.Information,
        Message = "Node {Node} started in {Duration} and listens on {Listeners}"
    )]
    public static partial void LogNodeStarted(this ILogger logger, NodeId node, Duration duration, string listeners);

    [LoggerMessage(
        EventId = EventIds.StopDelayed,
        Level = LogLevel.Information,
        Message = "Node {Node} will stop, and is waiting until it is safe to do so. {Reason}"
    )]
    public static partial void LogStopDelayed(this ILogger logger, NodeId node, string reason);

    [LoggerMessage(EventId = EventIds.NodeStopping, Level = LogLevel.Information, Message = "Node {Node} is stopping")]
    public static partial void LogNodeStopping(this ILogger logger, NodeId node);

    [LoggerMessage(
        EventId = EventIds.StopAwaited,
        Level = LogLevel.Information,
        Message = "Node {Node} waits {Reason}, at most {Duration}"
    )]
    public static partial void LogStopAwaited(this ILogger logger, NodeId node, string reason, Duration duration);

    [LoggerMessage(EventId = EventIds.NodeStopped, Level = LogLevel.Information, Message = "Node {Node} stopped cleanly after {Duration}")]
    public static partial void LogNodeStopped(this ILogger logger, NodeId node, Duration duration);

    [LoggerMessage(EventId = EventIds.NodeFailed, Level = LogLevel.Critical, Message = "Node {Node} cannot continue: {Reason}")]
    public static partial void LogNodeFailed(this ILogger logger, Exception exception, NodeId node, string reason);

    [LoggerMessage(
        EventId = EventIds.SettingsWithoutEffect,
        Level = LogLevel.Information,
        Message = "These settings are accepted, but have no effect here: {Keys}"
    )]
    public static partial void LogSettingsWithoutEffect(this ILogger logger, string keys);

    [LoggerMessage(
        EventId = EventIds.ForeignSettings,
        Level = LogLevel.Warning,
        Message = "These settings are ignored; they are for clients, topics, single listeners, vendors or other Kafka versions: {Keys}"
    )]
    public static partial void LogForeignSettings(this ILogger logger, string keys);
}
