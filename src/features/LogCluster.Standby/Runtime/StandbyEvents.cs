using Microsoft.Extensions.Logging;

namespace LogCluster.Standby.Runtime;

/// <summary>The events that a node logs about a standby.</summary>
internal static partial class StandbyEvents
{
    [LoggerMessage(EventId = EventIds.StandbyRoleChanged, Level = LogLevel.Information, Message = "The standby role is now {Role}")]
    public static partial void LogStandbyRoleChanged(this ILogger logger, StandbyRole role);

    [LoggerMessage(
        EventId = EventIds.StandbyDelayed,
        Level = LogLevel.Warning,
        Message = "The standby is delayed, and will retry: {Reason}"
    )]
    public static partial void LogStandbyDelayed(this ILogger logger, string reason);

    [LoggerMessage(
        EventId = EventIds.StandbyTopicBlocked,
        Level = LogLevel.Error,
        Message = "The standby has stopped copying {Topic} until logctl standby resync: {Reason}"
    )]
    public static partial void LogStandbyTopicBlocked(this ILogger logger, string topic, string reason);

    [LoggerMessage(
        EventId = EventIds.StandbyLogTruncated,
        Level = LogLevel.Warning,
        Message = "Truncated the standby's {Partition} from offset {From} to {Offset}. "
            + "The records are kept as *.log.truncated in {Directory}"
    )]
    public static partial void LogStandbyLogTruncated(
        this ILogger logger,
        TopicPartition partition,
        long from,
        long offset,
        string? directory
    );

    [LoggerMessage(
        EventId = EventIds.StandbyLogRestarted,
        Level = LogLevel.Warning,
        Message = "The source deleted {Partition} from offset {From} to {Offset} before the standby copied it, so the copy restarts there"
    )]
    public static partial void LogStandbyLogRestarted(this ILogger logger, TopicPartition partition, long from, long offset);
}
