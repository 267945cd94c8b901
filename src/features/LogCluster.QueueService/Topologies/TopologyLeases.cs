using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.Replication.InSync;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Serves topology records and routing leases to all nodes during one leader epoch. Leases let a client bind on one node and immediately
/// publish on another. A node routes only while it holds a lease, which is granted together with all committed records. A change is
/// confirmed once every node has applied it or lost its lease (Gray and Cheriton, "Leases"). Thread-safe.
/// <para>
/// Fencing does not revoke a lease: after a connection reset, the controller fences a broker seconds before the broker can notice. A new
/// leader therefore assumes that its predecessor grants leases to every broker until it must have noticed.
/// </para>
/// </summary>
internal sealed class TopologyLeases(Partition partition, AmqpContext node)
{
    public const int LeaseMs = 4_000;

    /// <summary>The lease duration of a node that knows that it is fenced, or has lost contact with the controller.</summary>
    public const int FencedLeaseMs = 1_000;

    private static readonly TimeSpan FetchWaitMax = TimeSpan.FromMilliseconds(FencedLeaseMs / 4);

    /// <summary>The interval at which a wait for lease holders checks for fenced brokers.</summary>
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(100);

    private static int TopologyFetchBytes => Knob.Of(1 << 20);

    private readonly LeaderEpoch _epoch = partition.Leadership.Epoch;

    /// <summary>
    /// The log end offset at election. The previous leader may have committed up to it, even if the local high watermark is lower.
    /// </summary>
    private readonly long _inheritedEnd = partition.Log.LogEndOffset;

    private readonly long _overlapEndMs = node.MonotonicMs + OverlapMs(node);
    private readonly Lock _lock = new();
    private readonly AsyncSignal _fetches = new(node.Time);

    /// <summary>Each broker's applied offset, the time of its last fetch, and the latest time at which its lease expires.</summary>
    private readonly Dictionary<NodeId, (long Offset, long AskedMs, long EndMs)> _holders = node.Image.Brokers.Keys.ToDictionary(
        id => id,
        id => (0L, node.MonotonicMs, node.MonotonicMs + OverlapMs(node) + (node.Cluster.IsLive(id) ? LeaseMs : FencedLeaseMs))
    );

    public long CommittedOffset => partition.HighWatermark.Current;

    /// <summary>
    /// Whether this leader may grant leases. It requires contact with the controller or all followers; otherwise it may have been replaced.
    /// </summary>
    private bool MayGrant =>
        partition.IsLeader && partition.Leadership.Epoch == _epoch && (!node.Services.Gate.IsInDoubt || partition.HasLeaderLease);

    /// <summary>
    /// Returns how long a broker that was just fenced may still act as leader: until its leader lease and its fencing gate have expired.
    /// </summary>
    private static long OverlapMs(AmqpContext node) =>
        Math.Max(Partition.LeaderLeaseMs, (long)node.Services.Gate.SilenceMax.TotalMilliseconds);

    /// <summary>Returns whether a broker was fenced at its own request, so that it knows about the fencing.</summary>
    private bool HasShutDown(NodeId broker) =>
        node.Image.Brokers.GetValueOrDefault(broker) is { IsFenced: true, IsInControlledShutdown: true };

    /// <summary>Serves a topology fetch and renews the caller's lease. Returns null if this node cannot grant it.</summary>
    public async Task<TopologyBatches?> FetchAsync(NodeId holder, TopologyFetch fetch)
    {
        if (!node.Cluster.IsLive(holder))
            return null;
        if (fetch.Offset > partition.Log.LogEndOffset)
            return MayGrant ? new() { HasDiverged = true } : null;
        lock (_lock)
        {
            _holders[holder] = (fetch.Offset, node.MonotonicMs, node.MonotonicMs + LeaseMs);
            _fetches.Set();
        }

        if (fetch.MayWait || fetch.Offset < _inheritedEnd)
            await partition.HighWatermark.WaitForAsync(fetch.Offset + 1, FetchWaitMax);
        var committed = CommittedOffset;
        var response = new TopologyBatches { NextOffset = fetch.Offset, EndOffset = Math.Max(committed, _inheritedEnd) };
        if (fetch.Offset < committed)
        {
            var read = partition.Log.Read(Math.Max(fetch.Offset, partition.Log.LogStartOffset), TopologyFetchBytes, committed);
            using var slice = read.Slice;
            if (read.Error != ErrorCode.None)
                return null;
            var bytes = new byte[slice?.Length ?? 0];
            slice?.CopyTo(0, bytes);
            response.Batches = bytes;
            if (read.Mark is { } mark)
                (response.MarkEndOffset, response.MarkId) = mark;
            response.NextOffset = slice is null ? committed : read.NextOffset;
        }

        return MayGrant && node.Cluster.IsLive(holder) ? response : null;
    }

    /// <summary>
    /// Waits until every node has applied the records below a committed offset, or lost its lease. Later leases include those records.
    /// </summary>
    public async Task WaitForHoldersAsync(long offset)
    {
        for (var endMs = Math.Max(node.MonotonicMs, _overlapEndMs) + LeaseMs; node.MonotonicMs < endMs && node.Failpoints.WaitsForLeases; )
        {
            var fetches = _fetches.Version;
            lock (_lock)
            {
                if (
                    _holders.All(holder =>
                        holder.Value.Offset >= offset
                        || node.MonotonicMs >= (HasShutDown(holder.Key) ? holder.Value.AskedMs + FencedLeaseMs : holder.Value.EndMs)
                    )
                )
                    return;
            }

            await _fetches.WaitAsync(fetches, CheckInterval);
        }
    }
}
