using System.Globalization;
using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage;
using LogCluster.Storage.Compaction;

namespace LogCluster.Simulation.Reloads;

/// <summary>
/// Aborts the open transactions in a copy of a log, and compacts it until their markers are gone. Then it recovers the copy from a
/// producer snapshot in which they are open. A run hardly gets there by chance.
/// </summary>
internal static class CompactedCopy
{
    /// <summary>The records go first. Then their marker gets a delete horizon, and then it goes too.</summary>
    private const int Rounds = 3;

    private const int KeysBytesMax = 1 << 20;
    private const long LaterMs = 30L * 24 * 3600 * 1000;

    /// <summary>The first offset of a transaction that is open again; null if none is. Changes neither the disk nor the log.</summary>
    public static long? FindReopened(SimulatedDisk source, PartitionLog original, long nowMs)
    {
        if (OpenOffsetOf(original) is null)
            return null;
        var disk = source.Copy();
        var config = original.Config with { Compacts = true, DeleteRetentionMs = 0, ProducerIdExpirationMs = 1 };
        using var ended = Open(config, original.LogEndOffset);
        AbortInNewSegment(ended, nowMs);

        // No two segments fit into one.
        using var log = Open(config with { SegmentBytes = 1 }, ended.LogEndOffset);
        log.OnHighWatermarkAdvanced(log.LogEndOffset);
        log.RemoveExpiredProducers(nowMs + LaterMs);
        var range = CompactionRange.Find(log, log.LogEndOffset, nowMs)!.Value;
        for (var round = 0; round < Rounds; round++)
            _ = new LogCompaction(log, range, (1, 2), KeysBytesMax, nowMs + LaterMs + round).Run().Count();
        using var loaded = Open(config, ended.LogEndOffset - 1, log.CompactedOffset);
        return OpenOffsetOf(loaded);

        PartitionLog Open(LogConfig settings, long recoveryPoint, long? compactedOffset = null) =>
            PartitionLog.Open(
                disk,
                original.Directory,
                original.Partition,
                settings,
                new LogOpenOptions
                {
                    WallClockMs = nowMs,
                    RecoveryPoint = recoveryPoint,
                    CompactedOffset = compactedOffset,
                }
            );
    }

    /// <summary>The offsets in the names of a log's files, in ascending order.</summary>
    public static IEnumerable<long> BaseOffsetsOf(SimulatedDisk disk, PartitionLog log, string extension) =>
        disk.ListFiles(log.Directory)
            .Where(name => name.EndsWith(extension, StringComparison.Ordinal))
            .Select(name => long.Parse(Path.GetFileNameWithoutExtension(name), CultureInfo.InvariantCulture))
            .Order();

    private static long? OpenOffsetOf(PartitionLog log) => log.GetProducers().Min(producer => producer.TransactionFirstOffset);

    private static void AbortInNewSegment(PartitionLog log, long nowMs)
    {
        EndSegment();
        foreach (var producer in log.GetProducers().Where(producer => producer.TransactionFirstOffset is not null))
        {
            var marker = new EndTransactionMarker(IsCommit: false, CoordinatorEpoch: int.MaxValue);
            Append(batch => marker.AppendTo(batch, producer.ProducerId, producer.Epoch, nowMs));
        }

        EndSegment();

        // Compaction keeps the last batch of a segment, so that one belongs to no transaction.
        void EndSegment()
        {
            Append(batch => batch.Append(nowMs, default, default));
            log.Roll(nowMs);
        }

        void Append(Action<RecordBatchBuilder> fill)
        {
            using var batch = new RecordBatchBuilder();
            fill(batch);
            Invariant.Check(log.AppendAsLeader(batch.Build(), new LeaderEpoch(int.MaxValue), AppendOrigin.Coordinator, nowMs).Succeeded);
        }
    }
}
