using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.Node.Authorization;
using LogCluster.Replication.InSync;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Records;

/// <summary>
/// Logs why a client's records were invalid, and remembers the last reason per partition. librdkafka discards the reason in the response,
/// so its users can find it only on the broker. Thread-safe.
/// </summary>
public sealed partial class InvalidRecords(ILogger logger, TimeProvider time)
{
    private readonly ConditionalWeakTable<Partition, RecordRejection> _last = [];

    /// <summary>Returns the last rejection since this node opened the partition; null if there was none.</summary>
    public RecordRejection? LastOf(Partition partition) => _last.TryGetValue(partition, out var last) ? last : null;

    /// <summary>Reports the result of an append if it blames the content of a record.</summary>
    internal void Report(Partition partition, in Sender sender, ProduceResult result)
    {
        if (result.Error is not (ErrorCode.InvalidRecord or ErrorCode.InvalidTimestamp))
            return;
        if ((result.RecordErrors is [var first, ..] ? first.Message : result.Message) is not { } reason)
            return;
        _last.AddOrUpdate(partition, new(time.WallClockMs(), reason));
        LogRecordsInvalid(logger, partition.TopicPartition, $"{sender.Caller.Principal}", reason);
    }

    [LoggerMessage(
        EventId = EventIds.RecordsInvalid,
        Level = LogLevel.Information,
        Message = "Rejected a batch for {Partition} from {Principal}: {Reason}"
    )]
    private static partial void LogRecordsInvalid(ILogger logger, TopicPartition partition, string principal, string reason);
}
