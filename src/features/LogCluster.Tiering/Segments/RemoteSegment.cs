using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>One try to copy a segment to the bucket, as <c>__remote_log_metadata</c> describes it (KIP-405). Immutable.</summary>
/// <param name="Id">New for each try, so that no leader can overwrite the objects of another.</param>
/// <param name="EndOffset">The offset after its last record.</param>
/// <param name="Epochs">The leader epochs of its records, ascending.</param>
public sealed record RemoteSegment(
    RemotePartition Partition,
    Uuid Id,
    long StartOffset,
    long EndOffset,
    long MaxTimestampMs,
    int SizeBytes,
    ImmutableArray<EpochStart> Epochs
)
{
    public SegmentState State { get; init; }

    /// <summary>When it got this state, by the wall clock of the broker that wrote it.</summary>
    public long EventMs { get; init; }

    /// <summary>When this node read the record of its start, on the monotonic clock. The clocks of other brokers may be wrong.</summary>
    public long SeenMs { get; init; }

    /// <summary>It may have abort markers. Older versions of Kafka do not say.</summary>
    public bool MayHaveAborts { get; init; }

    /// <summary>The notes of the plug-in, which may name another key.</summary>
    public byte[]? CustomMetadata { get; init; }

    /// <summary>CRC-32C of its manifest and then its indexes; null for a copy that Kafka made.</summary>
    public uint? Checksum { get; init; }

    /// <summary>It is known that each of its offsets is in a batch.</summary>
    public bool IsGapless { get; init; }

    /// <summary><see cref="LeaderEpoch.None"/> below its first epoch.</summary>
    public LeaderEpoch EpochAt(long offset) =>
        Epochs.LastOrDefault(entry => entry.StartOffset <= offset, new EpochStart(LeaderEpoch.None, 0)).Epoch;
}

/// <summary>A partition with the name and the id of its topic, which are both in the keys of its objects.</summary>
public sealed record RemotePartition(string Topic, TopicIdPartition Id)
{
    public override string ToString() => $"{Topic}-{Id.Partition}";
}

/// <summary>
/// The life of a <see cref="RemoteSegment"/>, with the numbers of Kafka. Each state can follow the one before, and a deletion can also
/// start before the copy has finished. Only a finished copy is read.
/// </summary>
public enum SegmentState
{
    CopyStarted = 0,
    CopyFinished = 1,
    DeleteStarted = 2,
    DeleteFinished = 3,
}

/// <summary>The segments of one partition whose objects may exist. Immutable.</summary>
public sealed record PartitionSegments(ImmutableSortedDictionary<Uuid, RemoteSegment> ById)
{
    public static PartitionSegments None { get; } = new(ImmutableSortedDictionary<Uuid, RemoteSegment>.Empty);

    /// <summary>The highest end of a finished copy whose deletion has started. It is the evidence that a gap is meant.</summary>
    public long DeletedEndOffset { get; init; }

    /// <summary>A broker has seen the deletion of the topic.</summary>
    public bool IsTopicDeleted { get; init; }

    public IEnumerable<RemoteSegment> Finished => ById.Values.Where(segment => segment.State == SegmentState.CopyFinished);

    /// <summary>Adds a try. A record that is repeated changes nothing.</summary>
    public PartitionSegments With(RemoteSegment started) =>
        ById.ContainsKey(started.Id) || started.State == SegmentState.DeleteFinished
            ? this
            : this with
            {
                ById = ById.Add(started.Id, started),
            };

    /// <summary>Applies a new state, unless it cannot follow the present one.</summary>
    /// <param name="isSweep">The writer took the segment for a try that was given up.</param>
    public PartitionSegments With(RemoteSegment changed, bool isSweep) =>
        (ById[changed.Id].State, changed.State) switch
        {
            (SegmentState.CopyStarted, SegmentState.CopyFinished or SegmentState.DeleteStarted) => this with
            {
                ById = ById.SetItem(changed.Id, changed),
            },
            (SegmentState.CopyFinished, SegmentState.DeleteStarted) when !isSweep => this with
            {
                ById = ById.SetItem(changed.Id, changed),
                DeletedEndOffset = Math.Max(DeletedEndOffset, changed.EndOffset),
            },
            (SegmentState.DeleteStarted, SegmentState.DeleteFinished) => this with { ById = ById.Remove(changed.Id) },
            _ => this,
        };
}
