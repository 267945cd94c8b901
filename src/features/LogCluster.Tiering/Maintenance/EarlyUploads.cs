using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Storage.Directories;
using LogCluster.Tiering.Reading;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// Frees a disk that is low on space by rolling its largest active segments, which can then be uploaded and deleted. Only leaders upload,
/// so a follower also asks its leader to roll. Owned by the loop of the <see cref="RemoteLogManager"/>.
/// </summary>
internal sealed class EarlyUploads(TieringContext node)
{
    /// <summary>
    /// The divisor that limits the combined size of segments too small to roll to a fraction of the disk. Without a minimum size, a disk
    /// that other data has filled would produce tiny objects indefinitely.
    /// </summary>
    private const int UnrolledDiskParts = 8;

    /// <summary>The size at which a segment qualifies for an early roll, regardless of the disk size.</summary>
    private const long AmpleSegmentBytes = 64 << 20;

    private const int RequestIntervalMs = 1_000;

    private long _requestDueMs;

    /// <summary>The running requests to leaders. The task never faults.</summary>
    public Task Requests { get; private set; } = Task.CompletedTask;

    /// <summary>Rolls the segments that this node or its followers need uploaded.</summary>
    public void Run(IEnumerable<TierMaintenance> usable, List<LogDirectory> lowOnSpace)
    {
        var logs = usable.Where(log => log.Remote.Replica.Log.Config.Tier is { IsCopyDisabled: false }).ToList();
        foreach (
            var log in logs.Where(log => log.Remote.Replica.IsLeader && log.WantedEndOffset > log.Remote.Replica.Log.View.ActiveBaseOffset)
        )
        {
            // A truncation may have removed the wanted offset.
            log.WantedEndOffset = Math.Min(log.WantedEndOffset, log.Remote.Replica.Log.LogEndOffset);
            Try(() => Roll(log));
        }

        var waiting = new List<TierMaintenance>();
        foreach (var directory in lowOnSpace)
        {
            var local = logs.FindAll(log => node.Partitions.Directories.Of(log.Remote.Replica.Log) == directory);
            if (local.Count > 0)
                Try(() => RollLargest(local, directory.Capacity.TotalBytes));
            waiting.AddRange(local.Where(log => log.AwaitsCopy && !log.Remote.Replica.IsLeader));
        }

        if (waiting.Count > 0 && Requests.IsCompleted && node.MonotonicMs >= _requestDueMs)
            (_requestDueMs, Requests) = (node.MonotonicMs + RequestIntervalMs, AskLeadersAsync(waiting));
    }

    /// <summary>
    /// Rolls each active segment that is at least half as large as the largest. Skips logs with pending uploads, which would not benefit.
    /// </summary>
    private void RollLargest(List<TierMaintenance> logs, long diskBytes)
    {
        var bytesMin = Math.Min(diskBytes / UnrolledDiskParts / logs.Count, AmpleSegmentBytes);
        foreach (var log in logs.Where(log => !log.AwaitsCopy).OrderByDescending(log => log.Remote.Replica.Log.Tier.ActiveBytes))
        {
            var activeBytes = log.Remote.Replica.Log.Tier.ActiveBytes;
            if (activeBytes < bytesMin)
                return;
            bytesMin = Math.Max(bytesMin, activeBytes / 2);
            Try(() => Roll(log));
        }
    }

    private void Roll(TierMaintenance log)
    {
        log.Remote.Replica.Log.Roll(node.Runtime.TimestampMs);
        log.Remote.Replica.SignalChange();
    }

    private static void Try(Action change)
    {
        try
        {
            change();
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // The disk is full or has failed, which the log directory reports, or the log was deleted. The next turn retries.
        }
    }

    private async Task AskLeadersAsync(List<TierMaintenance> logs)
    {
        var replicas = logs.Select(log => log.Remote.Replica).ToDictionary(replica => replica.TopicPartition);
        try
        {
            await node.Router.CallAsync(replicas.Keys, Task.FromResult, async (leader, led) =>
            {
                var wanted = led.ConvertAll(name => new UploadEarlyRequest.WantedUpload
                {
                    TopicId = replicas[name].TopicId,
                    Partition = name.Partition,
                    EndOffset = replicas[name].Log.View.ActiveBaseOffset,
                });
                await node.Router.RpcTo(leader).CallAsync(RpcCalls.UploadEarly, new() { Logs = wanted });
                return led;
            });
        }
        catch (Exception e)
        {
            if (!node.Router.IsStopped)
                node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, RemoteLogManager.LoopName, e);
        }
    }
}
