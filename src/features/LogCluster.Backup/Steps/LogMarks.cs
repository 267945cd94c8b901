using LogCluster.Backup.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Captures the offsets of this leader's logs for a restore point, and delays retention until their records are backed up. Thread-safe.
/// </summary>
internal sealed class LogMarks(BackupContext node)
{
    /// <summary>The minimum amount of obsolete data that justifies copying a log again.</summary>
    private static int GarbageBytesMin => Knob.Of(16 << 20);

    /// <summary>
    /// Returns whether the log still matches the captured end offset and its leader epoch, and so has not diverged (KIP-101).
    /// </summary>
    public static bool HasEndOf(SavedPartition saved, PartitionLog log) =>
        saved.EndOffset <= log.LogEndOffset
        && (
            saved.EndOffset <= Math.Max(saved.StartOffset, log.LogStartOffset)
            || log.LeaderEpochs.EpochAt(saved.EndOffset - 1).Value == saved.LastEpoch
        );

    /// <summary>
    /// Returns whether compaction since the offset capture may have removed a tombstone or transaction marker at or after this offset.
    /// Records already backed up may depend on either. Each replica compacts independently, and each compaction raises the compacted
    /// offset.
    /// </summary>
    public static bool IsCompactedSince(SavedPartition saved, Partition replica, long offset) =>
        replica.Log.CompactedOffset is { } compacted
        && compacted > offset
        && (compacted, replica.Leadership.Epoch.Value) != (saved.CompactedOffset, saved.LeaderEpoch);

    /// <summary>Records the state offset of each log, selects the offset to copy from, and protects those records from retention.</summary>
    public Task<CaptureOffsetsResponse> CaptureStateOffsetsAsync(CaptureOffsetsRequest request) =>
        ForEachAsync(request, async (led, saved) =>
        {
            // The state of an exchange needs no record below an earlier log start offset.
            var startOffset = led.Log.LogStartOffset;
            var highWatermark = await FindHighWatermarkAsync(led);
            var compactedOffset = led.Log.CompactedOffset ?? 0;
            saved.IsTruncated = !HasEndOf(saved, led.Log) || HasOtherLastBatch(saved, led.Log);
            saved.IsTrimmed = led.Backup.TrimmedOffset > saved.StartOffset;
            if (saved.IsTruncated || IsCompactedSince(saved, led, saved.CopiedOffset) || IsMostlyObsolete(saved, led.Log))
                (saved.Generation, saved.StartOffset, saved.CopiedOffset, saved.AddedBytes) = (saved.Generation + 1, 0, 0, 0);
            if (startOffset > saved.StartOffset)
                (saved.StartOffset, saved.AddedBytes) = (startOffset, 0);
            saved.CopiedOffset = Math.Max(saved.CopiedOffset, saved.StartOffset);
            (saved.StateOffset, saved.CompactedOffset, saved.LeaderEpoch) = (highWatermark, compactedOffset, led.Leadership.Epoch.Value);
            SetEnd(saved, led.Log, highWatermark);
            if (request.IsForStandby)
            {
                (saved.RemovalEndOffset, saved.StableOffset) = (led.Log.Marks.Current.EndOffset, led.LastStableOffset);
                return;
            }

            led.Backup.CopiedOffset = Math.Min(led.Backup.CopiedOffset, saved.CopiedOffset);
            led.Backup.ReadOffset = saved.CopiedOffset;
        });

    /// <summary>Records the high watermark of each log as the end offset of the restore point.</summary>
    public Task<CaptureOffsetsResponse> CaptureEndOffsetsAsync(CaptureOffsetsRequest request) => ForEachAsync(request, async (led, saved) =>
        {
            SetEnd(saved, led.Log, await FindHighWatermarkAsync(led));
            // A restore comparison also requests the log start offset.
            if (saved.StartOffset < 0)
                saved.StartOffset = led.Log.LogStartOffset;
            await node.Failpoints.AfterEndMark(led.TopicPartition);
        });

    /// <summary>
    /// Releases the retention holds of a backup round, whether or not it succeeded. Replicas may then remove deleted records, and records
    /// that the request reports as backed up.
    /// </summary>
    public Task ReleaseAsync(BackedUpOffsetsRequest request)
    {
        foreach (var log in node.Partitions.Directories.Online.SelectMany(directory => directory.Logs))
            node.Partitions.Find(log.Partition.Topic, log.Partition.Partition)?.Backup.ReadOffset = long.MaxValue;
        foreach (var log in request.Logs)
        {
            if (node.Partitions.Find(log.TopicId, log.Partition) is { } replica)
                Release(replica, log.CopiedOffset);
        }

        return Task.CompletedTask;
    }

    /// <summary>
    /// Releases the backup's retention holds on nearly full disks, so that a stalled backup cannot fill them. Returns whether any disk is
    /// nearly full.
    /// </summary>
    public bool ReleaseFullDisks()
    {
        var full = node.Partitions.Directories.Online.Where(directory => directory.IsShortOfSpace).ToList();
        foreach (var log in full.SelectMany(directory => directory.Logs))
        {
            if (node.Partitions.Find(log.Partition.Topic, log.Partition.Partition) is { } replica)
                Release(replica, long.MaxValue);
        }

        return full.Count > 0;
    }

    private static void Release(Partition replica, long offset)
    {
        replica.Backup.ReadOffset = long.MaxValue;
        if (replica.Backup.CopiedOffset == offset)
            return;
        replica.Backup.CopiedOffset = offset;
        replica.SignalChange();
    }

    private static void SetEnd(SavedPartition saved, PartitionLog log, long highWatermark)
    {
        saved.EndOffset = Math.Max(highWatermark, saved.CopiedOffset);
        saved.LastEpoch = log.LeaderEpochs.EpochAt(saved.EndOffset - 1).Value;
        saved.SizeBytes = SizeOf(log);
    }

    private static long SizeOf(PartitionLog log) =>
        log.RemoteStatus is { } tier ? Math.Max(log.SizeBytes, tier.RemoteBytes + tier.UncopiedBytes) : log.SizeBytes;

    /// <summary>Returns whether compaction has shrunk the log to less than half the size of its backup.</summary>
    private static bool IsMostlyObsolete(SavedPartition saved, PartitionLog log) =>
        saved.CopiedOffset == saved.EndOffset
        && !log.View.HasRemotePart
        && saved.AddedBytes > (2 * log.SizeBytes) + GarbageBytesMin
        && log.LogStartOffset <= saved.StartOffset;

    /// <summary>
    /// Returns whether the log has diverged, by comparing the last backed-up batch's checksum. Leader epochs are insufficient, because a
    /// cluster restored from disk copies reuses them.
    /// </summary>
    private static bool HasOtherLastBatch(SavedPartition saved, PartitionLog log)
    {
        var unchangedFrom = Math.Max(Math.Max(saved.StartOffset, log.LocalStartOffset), log.CompactedOffset ?? 0);
        if (saved.CopiedOffset <= unchangedFrom || saved.CopiedOffset == log.LogEndOffset)
            return false;
        using var cursor = new LogCursor(log, saved.CopiedOffset - 1, bytesMax: 1);
        return cursor.MoveNext() && cursor.Header.RecordCount > 0 && cursor.Header.Crc != (uint)saved.LastChecksum;
    }

    private static async ValueTask<long> FindHighWatermarkAsync(Partition led) =>
        (await led.Reading.FindOffsetAsync(OffsetQuery.Latest, readCommitted: false, forReplica: false)).Found?.Offset
        ?? throw new RetryLaterException($"the new leader of {led.TopicPartition} waits for its replicas");

    /// <summary>Runs an offset capture for each requested partition. A failure affects only that partition's topic.</summary>
    private async Task<CaptureOffsetsResponse> ForEachAsync(CaptureOffsetsRequest request, Func<Partition, SavedPartition, Task> mark)
    {
        var response = new CaptureOffsetsResponse();
        foreach (var topic in request.Topics)
        {
            response.Topics.Add(new() { Partitions = topic.Partitions });
            try
            {
                foreach (var saved in topic.Partitions)
                {
                    if (node.Partitions.Find(topic.Id, saved.Index) is not { IsLeader: true } led)
                        throw new RetryLaterException($"broker {node.Self} does not lead {topic.Name}-{saved.Index}");
                    await mark(led, saved);
                }
            }
            catch (Exception e) when (e.IsExpected())
            {
                response.Topics[^1].Problem = e.Message;
            }
        }

        return response;
    }
}
