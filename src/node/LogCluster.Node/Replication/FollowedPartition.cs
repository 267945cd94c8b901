using LogCluster.Core;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Replication;

/// <summary>A partition that a fetcher follows under one leader epoch. Belongs to the fetcher.</summary>
internal sealed class FollowedPartition(Partition partition, LeaderEpoch epoch, RetryTimer backoff)
{
    private volatile bool _isSeekingBucket;

    public Partition Partition => partition;

    /// <summary>Under another epoch the partition gets another assignment, maybe to another fetcher.</summary>
    public LeaderEpoch Epoch => epoch;

    public RetryTimer Backoff => backoff;

    /// <summary>The offset of the last fetch, answered or not.</summary>
    public long FetchOffset { get; set; } = -1;

    /// <summary>When <see cref="FetchOffset"/> was set, on the wall clock.</summary>
    public long RequestedAtMs { get; set; }

    /// <summary>True if the replica had every committed record after the last response.</summary>
    public bool IsCaughtUp { get; set; }

    /// <summary>True if the replica's log accepts no more records. The next leader epoch or a restart brings a new assignment.</summary>
    public bool HasFailed { get; set; }

    /// <summary>When the log last named the failure that continues; null after a success.</summary>
    public long? FailureLoggedAt { get; set; }

    /// <summary>True once it has looked for a segment in the bucket at whose end it can begin.</summary>
    public bool HasSoughtBucket { get; set; }

    /// <summary>True while that search runs. Its task resets this from any thread.</summary>
    public bool IsSeekingBucket
    {
        get => _isSeekingBucket;
        set => _isSeekingBucket = value;
    }
}
