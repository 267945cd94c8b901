using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.Replication.InSync;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Serves the topology to all nodes, for one leadership. A client may bind on one node and publish on another at once. So a node routes
/// only under a lease, which it gets with all committed records, and a change is confirmed when each node has applied it or has lost its
/// lease (Gray and Cheriton, "Leases"). A new leader assumes that its predecessor has just given every broker one. Thread-safe.
/// </summary>
/// <param name="wasPredecessorInDoubt">The previous leader has granted leases without contact with the controller.</param>
internal sealed class TopologyLeases(Partition partition, AmqpContext node, bool wasPredecessorInDoubt)
{
    public const int LeaseMs = 4_000;

    /// <summary>
    /// The lease duration of a node that is or may be fenced. It is short, so that a dead node delays changes only briefly.
    /// </summary>
    public const int FencedLeaseMs = 1_000;

    private static readonly TimeSpan FetchWaitMax = TimeSpan.FromMilliseconds(FencedLeaseMs / 4);

    /// <summary>How often a wait looks for brokers that were fenced.</summary>
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(100);

    private static int TopologyFetchBytes => Knob.Of(1 << 20);

    private readonly LeaderEpoch _epoch = partition.Leadership.Epoch;

    /// <summary>
    /// The log end offset at election. The previous leader may have committed up to it, even if the local high watermark is lower.
    /// </summary>
    private readonly long _inheritedEnd = partition.Log.LogEndOffset;

    private readonly long _overlapEndMs = node.MonotonicMs + OverlapMs(node, wasPredecessorInDoubt);
    private readonly Lock _lock = new();
    private readonly AsyncSignal _fetches = new(node.Time);
    private readonly Dictionary<NodeId, (long Offset, long AskedMs)> _holders = node.Image.Brokers.Keys.ToDictionary(
        id => id,
        _ => (0L, node.MonotonicMs + OverlapMs(node, wasPredecessorInDoubt))
    );

    public long CommittedOffset => partition.HighWatermark.Current;

    /// <summary>
    /// Whether this leader may grant leases. A leader that hears neither from the controller nor from all its followers may have a
    /// successor.
    /// </summary>
    private bool MayGrant =>
        partition.IsLeader && partition.Leadership.Epoch == _epoch && (!node.Gate.IsInDoubt || partition.HasLeaderLease);

    /// <summary>
    /// Returns how long the predecessor may still grant leases. If it has lost only the controller, its followers have renewed its leader
    /// lease until now. If it was isolated, that lease has expired, unless the broker session is shorter.
    /// </summary>
    private static long OverlapMs(AmqpContext node, bool wasInDoubt)
    {
        var silentMs = wasInDoubt ? 0 : node.Config.BrokerSessionTimeoutMs - (long)node.Config.BrokerHeartbeatInterval.TotalMilliseconds;
        return Math.Max(0, Partition.LeaderLeaseMs - silentMs);
    }

    /// <summary>Serves a topology fetch and renews the caller's lease. Returns null if this node cannot grant it.</summary>
    public async Task<TopologyBatches?> FetchAsync(NodeId holder, TopologyFetch fetch)
    {
        if (!node.IsLive(holder))
            return null;
        if (fetch.Offset > partition.Log.LogEndOffset)
            return MayGrant ? new() { HasDiverged = true } : null;
        lock (_lock)
        {
            _holders[holder] = (fetch.Offset, node.MonotonicMs);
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
            response.NextOffset = slice is null ? committed : read.NextOffset;
        }

        response.IsLeaderInDoubt = node.Gate.IsInDoubt;
        return MayGrant && node.IsLive(holder) ? response : null;
    }

    /// <summary>Completes when no node routes without the records below a committed offset. Any later lease includes them.</summary>
    public async Task WaitForHoldersAsync(long offset)
    {
        for (var endMs = Math.Max(node.MonotonicMs, _overlapEndMs) + LeaseMs; node.MonotonicMs < endMs && node.Rules.WaitsForLeases; )
        {
            var fetches = _fetches.Version;
            lock (_lock)
            {
                if (
                    _holders.All(holder =>
                        holder.Value.Offset >= offset
                        || node.MonotonicMs - holder.Value.AskedMs >= (node.IsLive(holder.Key) ? LeaseMs : FencedLeaseMs)
                    )
                )
                    return;
            }

            await _fetches.WaitAsync(fetches, CheckInterval);
        }
    }
}
