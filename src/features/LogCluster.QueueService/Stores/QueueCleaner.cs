using System.Runtime.CompilerServices;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Logging;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Disk;

namespace LogCluster.QueueService.Stores;

/// <summary>
/// Reclaims the disk space of acknowledged and discarded messages, in queues that own their topics. A queue leader only trims the log
/// start, after <c>amqp.keep.ms</c>; the cleaner also removes such messages behind an unacknowledged one. While a disk is short of space,
/// it ignores that delay and starts with the largest log.
/// <para>
/// Each replica cleans independently, as in compaction, based on the share coordinator's stored state. This needs no write and no leader,
/// and replicas may differ in which of these messages they still contain. Started and stopped once.
/// </para>
/// </summary>
internal sealed class QueueCleaner(TopologyCache topology, AmqpContext node)
{
    private const int IntervalMs = 1_000;
    private const int PauseMsMax = 30_000;

    /// <summary>The pause after a pass, as a multiple of the time spent without freeing space.</summary>
    private const int RestFactor = 10;

    /// <summary>The file system block size, which is the minimum disk space that a file occupies.</summary>
    private const int BlockBytes = 4_096;

    private readonly ConditionalWeakTable<Partition, FinishedCompaction> _compactions = [];
    private Task _running = Task.CompletedTask;

    /// <summary>Bytes to read before other tasks get the thread.</summary>
    private static int StepBytes => Knob.Of(1 << 20);

    /// <summary>Returns the interval between checks for acknowledged or discarded messages whose retention has expired.</summary>
    public static long TrimIntervalMs(long keepMs) => keepMs < 0 ? 300_000 : Math.Clamp(keepMs / 4, 1_000, 300_000);

    public void Start() => _running = node.Runtime.Loops.RunAsync("AMQP queue cleaner", RunAsync);

    /// <summary>Waits until the cleaner has stopped modifying logs. Call it after the module has stopped.</summary>
    public Task WaitUntilStoppedAsync() => _running;

    private async Task RunAsync()
    {
        var (pauseMs, trimmedMs) = ((long)IntervalMs, node.MonotonicMs);
        while (await node.PauseAsync(pauseMs))
        {
            var keepMs = node.Config.AmqpKeepMs;
            var isDue = node.MonotonicMs - trimmedMs >= TrimIntervalMs(keepMs);
            trimmedMs = isDue ? node.MonotonicMs : trimmedMs;
            var hasWork = keepMs >= 0 && (isDue || node.Partitions.Directories.Online.Any(directory => directory.IsShortOfSpace));
            var vainMs = hasWork ? await CleanAllAsync(keepMs, isDue) : 0;
            pauseMs = Math.Clamp(RestFactor * vainMs, IntervalMs, PauseMsMax);
        }
    }

    /// <summary>Runs one cleaning pass over all queues. Returns the milliseconds spent on logs that did not shrink.</summary>
    private async Task<long> CleanAllAsync(long keepMs, bool isDue)
    {
        var queues = topology.Queues.FindAll(queue => queue.Record.OwnsTopic);
        foreach (var queue in queues.Where(queue => queue.IsDelayQueue))
        {
            // An exchange trims its own log, but may be asleep.
            if (node.Partitions.Find(queue.Record.DelayTopic, 0) is { } delayed)
                await TryAsync(delayed, () => WakeIfShort(delayed));
        }

        // Small logs go last, or each busy queue would roll every second on a disk that other data keeps short.
        var isTight = node.Partitions.Directories.Online.Any(directory => directory.LacksHeadroom());
        var activeBytesMin = Math.Min(FinishedCompaction.SmallSegmentBytes, isTight ? BlockBytes : int.MaxValue);
        var replicas =
            from queue in queues
            let partition = node.Partitions.Find(queue.Record.TopicId, 0)
            where partition is not null && (partition.Log.SegmentCount > 1 || partition.Log.SizeBytes >= activeBytesMin)
            orderby partition.Log.SizeBytes descending, partition.TopicPartition
            select (queue, partition);
        var vainMs = 0L;
        foreach (var (queue, partition) in replicas)
        {
            var compaction = _compactions.GetValue(partition, known => new(known.Log, known.Faults.ReportDamage));
            var (startMs, freedBytes) = (node.MonotonicMs, compaction.FreedBytes);
            await TryAsync(partition, async () =>
            {
                if ((isDue && partition.Log.SegmentCount > 1) || IsShortOfSpace(partition))
                    await CleanAsync(queue, partition, compaction, keepMs, activeBytesMin);
            });
            vainMs += compaction.FreedBytes > freedBytes ? 0 : node.MonotonicMs - startMs;
        }

        return vainMs;
    }

    private Task WakeIfShort(Partition delayed)
    {
        if (IsShortOfSpace(delayed))
            delayed.NotifyWatches();
        return Task.CompletedTask;
    }

    private async Task CleanAsync(AmqpQueue queue, Partition partition, FinishedCompaction compaction, long keepMs, int activeBytesMin)
    {
        var (error, summary) = await node.Queues.Services.States.SummarizeAsync(
            new(queue.Record.Resource, new(partition.TopicId, 0)),
            wantsOutline: true
        );
        if (error != ErrorCode.None || !MayClean(partition))
            return;
        IFinishedRecords finished = new FinishedRecords(summary, queue.Options.Declaration.Format);
        finished = node.Failpoints.RemovesOnlyFinished ? finished : new AllKnownRecords(finished);
        var wallClockMs = node.Clock.DeliveryMs;
        var limits = new FinishedLimits(
            partition.RemovableEndOffset,
            wallClockMs,
            KeptAfterMs: node.Clock.RetentionMs - keepMs,
            () => IsShortOfSpace(partition),
            () => RoomBytesOf(partition)
        )
        {
            ActiveBytesMin = activeBytesMin,
        };
        var (freedBytes, readBytes) = (compaction.FreedBytes, 0);
        try
        {
            compaction.DeleteFirstSegments(finished, limits);
            foreach (var step in compaction.Run(finished, limits))
            {
                readBytes += step;
                if (readBytes < StepBytes)
                    continue;
                readBytes = 0;
                await Task.Yield();
                if (!MayClean(partition))
                    return;
            }
        }
        finally
        {
            // Maintenance reports the removals and unlinks the files. The queue's leader learns of a new log start offset.
            if (compaction.FreedBytes > freedBytes)
            {
                partition.SignalChange();
                partition.NotifyWatches();
            }
        }
    }

    /// <summary>
    /// Returns whether the disk is still short of space after freeing segments that only await retention or file.delete.delay.ms.
    /// </summary>
    private bool IsShortOfSpace(Partition partition)
    {
        var directory = node.Partitions.Directories.Of(partition.Log);
        if (!directory.IsShortOfSpace)
            return false;
        if (partition.DeleteOldSegments(node.Clock.RetentionMs) > 0)
            partition.SignalChange();
        partition.Log.Retention.PurgeDeleted(long.MaxValue);
        return directory.IsShortOfSpace;
    }

    /// <summary>Returns the bytes available for rewriting a segment. Half of the disk reserve is left for queue state.</summary>
    private long RoomBytesOf(Partition partition)
    {
        var (totalBytes, usableBytes) = node.Partitions.Directories.Of(partition.Log).Capacity;
        return usableBytes + (ReservedDisk.ReserveOf(node.Config.DiskReservedBytes, totalBytes) / 2);
    }

    private bool MayClean(Partition partition) =>
        !node.IsStopped && partition is { IsClosed: false, IsOffline: false, Faults.NeedsRepair: false, Log.Config.Compacts: false };

    /// <summary>Runs work on one log and handles its I/O errors, so that other logs proceed. The next pass retries.</summary>
    private async Task TryAsync(Partition partition, Func<Task> work)
    {
        try
        {
            if (MayClean(partition))
                await work();
        }
        catch (Exception e) when (e is IOException or InvalidDataException or ObjectDisposedException)
        {
            // A full disk and a damaged log have reports of their own, and a log that was deleted meanwhile needs nothing.
            if (MayClean(partition) && !(e is IOException fault && DiskFull.Is(fault)))
                node.LogOf(LogArea.Storage).LogQueueCleaningFailed(partition.TopicPartition, e.Message);
        }
    }

    /// <summary>The injected bug for <see cref="AmqpFailpoints.RemovesOnlyFinished"/>: it treats every record as removable.</summary>
    private sealed class AllKnownRecords(IFinishedRecords right) : IFinishedRecords
    {
        public long StartOffset => right.StartOffset;

        public long EndOffsetIn(PartitionLog log) => right.EndOffsetIn(log);

        public bool Contains(in RecordView record) => true;

        public long ProgressWithin(long firstOffset, long endOffset) => endOffset - firstOffset;
    }
}
