using LogCluster.Backup.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using static LogCluster.Protocol.BackupPoint;

namespace LogCluster.Backup.Steps;

/// <summary>
/// Notes in an excerpt how far the logs of this leader reach, and tells replicas what the backup still needs. Thread-safe.
/// </summary>
internal sealed class LogMarks(BackupContext node)
{
    /// <summary>A log is not copied again for less garbage than this.</summary>
    private static int GarbageBytesMin => Knob.Of(16 << 20);

    /// <summary>Whether the log still has the record that was its last one at the mark (KIP-101).</summary>
    public static bool HasEndOf(SavedPartition saved, PartitionLog log) =>
        saved.EndOffset <= log.LogEndOffset
        && (
            saved.EndOffset <= Math.Max(saved.StartOffset, log.LogStartOffset)
            || log.LeaderEpochs.EpochAt(saved.EndOffset - 1).Value == saved.LastEpoch
        );

    /// <summary>
    /// Whether the log may have lost a tombstone or a marker from this offset on since the mark, whose records the backup has already.
    /// Each compaction raises the compacted offset, and each replica compacts by itself.
    /// </summary>
    public static bool IsCompactedSince(SavedPartition saved, Partition replica, long offset) =>
        replica.Log.CompactedOffset is { } compacted
        && compacted > offset
        && (compacted, replica.Leadership.Epoch.Value) != (saved.CompactedOffset, saved.LeaderEpoch);

    /// <summary>The first mark of a round. It also decides from where each log is copied, and keeps those records.</summary>
    public Task<MarkLogsResponse> MarkStatesAsync(MarkLogsRequest request) => ForEachAsync(request, async (led, saved) =>
        {
            // The state of an exchange needs no record below an earlier log start offset.
            var startOffset = led.Log.LogStartOffset;
            var highWatermark = await FindHighWatermarkAsync(led);
            var compactedOffset = led.Log.CompactedOffset ?? 0;
            if (IsCompactedSince(saved, led, saved.CopiedOffset) || MustCopyAgain(saved, led.Log))
                (saved.Generation, saved.StartOffset, saved.CopiedOffset, saved.AddedBytes) = (saved.Generation + 1, 0, 0, 0);
            if (startOffset > saved.StartOffset)
                (saved.StartOffset, saved.AddedBytes) = (startOffset, 0);
            saved.CopiedOffset = Math.Max(saved.CopiedOffset, saved.StartOffset);
            (saved.StateOffset, saved.CompactedOffset, saved.LeaderEpoch) = (highWatermark, compactedOffset, led.Leadership.Epoch.Value);
            SetEnd(saved, led.Log, highWatermark);
            led.BackedUpOffset = Math.Min(led.BackedUpOffset, saved.CopiedOffset);
        });

    public Task<MarkLogsResponse> MarkEndsAsync(MarkLogsRequest request) =>
        ForEachAsync(request, async (led, saved) => SetEnd(saved, led.Log, await FindHighWatermarkAsync(led)));

    /// <summary>A point is written, so the replicas on this broker may remove what it has.</summary>
    public Task ReleaseAsync(ReleaseLogsRequest request)
    {
        foreach (var log in request.Logs)
        {
            if (node.Partitions.Find(log.TopicId, log.Partition) is { } replica)
                Release(replica, log.CopiedOffset);
        }

        return Task.CompletedTask;
    }

    /// <summary>A backup that is stuck must not fill a disk. Returns whether one is short of space.</summary>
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
        if (replica.BackedUpOffset == offset)
            return;
        replica.BackedUpOffset = offset;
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

    /// <summary>The log is another than the copied one, or the copy is mostly garbage.</summary>
    private static bool MustCopyAgain(SavedPartition saved, PartitionLog log) =>
        !HasEndOf(saved, log)
        || HasOtherLastBatch(saved, log)
        || (
            saved.CopiedOffset == saved.EndOffset
            && !log.View.HasRemotePart
            && saved.AddedBytes > (2 * log.SizeBytes) + GarbageBytesMin
            && log.LogStartOffset <= saved.StartOffset
        );

    /// <summary>A cluster that was set back to copies of its disks uses the same leader epochs again.</summary>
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
        ?? throw new IOException($"the new leader of {led.TopicPartition} waits for its replicas");

    /// <summary>A partition that fails costs only its topic.</summary>
    private async Task<MarkLogsResponse> ForEachAsync(MarkLogsRequest request, Func<Partition, SavedPartition, Task> mark)
    {
        var response = new MarkLogsResponse();
        foreach (var topic in request.Topics)
        {
            response.Topics.Add(new() { Partitions = topic.Partitions });
            try
            {
                foreach (var saved in topic.Partitions)
                {
                    if (node.Partitions.Find(topic.Id, saved.Index) is not { IsLeader: true } led)
                        throw new IOException($"broker {node.Self} does not lead {topic.Name}-{saved.Index}");
                    await mark(led, saved);
                }
            }
            catch (Exception e) when (BackupContext.IsExpected(e))
            {
                response.Topics[^1].Problem = e.Message;
            }
        }

        return response;
    }
}
