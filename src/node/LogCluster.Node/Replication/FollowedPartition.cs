using LogCluster.Core;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Replication;

/// <summary>A partition that a fetcher follows under one leader epoch. Belongs to the fetcher.</summary>
internal sealed class FollowedPartition(Partition partition, LeaderEpoch epoch, RetryTimer backoff)
{
    private volatile bool _isSeekingBucket;

    public Partition Partition => partition;

    /// <summary>The leader epoch of this assignment. A new epoch creates a new assignment, possibly to another fetcher.</summary>
    public LeaderEpoch Epoch => epoch;

    public TopicIdPartition Key => new(partition.TopicId, partition.TopicPartition.Partition);

    public RetryTimer Backoff => backoff;

    /// <summary>The offset of the last fetch, answered or not.</summary>
    public long FetchOffset { get; set; } = -1;

    /// <summary>When <see cref="FetchOffset"/> was set, on the wall clock.</summary>
    public long RequestedAtMs { get; set; }

    /// <summary>
    /// Whether the next fetch may be sent before the last response's records are durable; see <see cref="UnsyncedPartitions"/>.
    /// </summary>
    public bool FetchesAhead { get; set; }

    /// <summary>True if the replica had every committed record after the last response.</summary>
    public bool IsCaughtUp { get; set; }

    /// <summary>True if the replica's log accepts no more records. The next leader epoch or a restart brings a new assignment.</summary>
    public bool HasFailed { get; set; }

    /// <summary>When the ongoing failure was last logged; null after a success.</summary>
    public long? FailureLoggedAt { get; set; }

    /// <summary>Whether the fetcher has searched tiered storage for a segment at whose end this replica can start.</summary>
    public bool HasSoughtBucket { get; set; }

    /// <summary>Whether the tiered storage search is running. Its task resets this from any thread.</summary>
    public bool IsSeekingBucket
    {
        get => _isSeekingBucket;
        set => _isSeekingBucket = value;
    }
}
