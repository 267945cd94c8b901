using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Tiering.Segments;

/// <summary>The metadata of one attempt to upload a segment, as stored in <c>__remote_log_metadata</c> (KIP-405). Immutable.</summary>
/// <param name="Id">Unique per upload attempt, so that no leader can overwrite the objects of another.</param>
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

    /// <summary>The time of the last state change, by the wall clock of the broker that wrote it.</summary>
    public long EventMs { get; init; }

    /// <summary>The wall clock time at which its last record was appended; 0 if Kafka or an older release uploaded it.</summary>
    public long LastAppendMs { get; init; }

    /// <summary>The monotonic time at which this node read the upload's start record. The clocks of other brokers may be wrong.</summary>
    public long SeenMs { get; init; }

    /// <summary>Whether the segment may contain abort markers. Older Kafka versions do not record this.</summary>
    public bool MayHaveAborts { get; init; }

    /// <summary>The storage plugin's metadata, which may override the object keys.</summary>
    public byte[]? CustomMetadata { get; init; }

    /// <summary>The CRC-32C of the manifest followed by the indexes; null if Kafka uploaded the segment.</summary>
    public uint? Checksum { get; init; }

    /// <summary>Whether the segment is known to have no offset gaps between its batches.</summary>
    public bool IsGapless { get; init; }

    /// <summary>Returns the leader epoch at an offset, or <see cref="LeaderEpoch.None"/> below the first epoch.</summary>
    public LeaderEpoch EpochAt(long offset) =>
        Epochs.LastOrDefault(entry => entry.StartOffset <= offset, new EpochStart(LeaderEpoch.None, 0)).Epoch;
}

/// <summary>Identifies a tiered partition by both topic name and topic id, because object keys contain both.</summary>
public sealed record RemotePartition(string Topic, TopicIdPartition Id)
{
    public override string ToString() => $"{Topic}-{Id.Partition}";
}

/// <summary>
/// The lifecycle states of a <see cref="RemoteSegment"/>, with Kafka's numbers. They occur in order, except that deletion can start before
/// the upload finishes. Only finished uploads are read.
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

    /// <summary>The highest end offset of an uploaded segment whose deletion has started. It proves that a gap is intentional.</summary>
    public long DeletedEndOffset { get; init; }

    /// <summary>Whether a broker has seen the deletion of the topic.</summary>
    public bool IsTopicDeleted { get; init; }

    public IEnumerable<RemoteSegment> Finished => ById.Values.Where(segment => segment.State == SegmentState.CopyFinished);

    /// <summary>Adds an upload attempt. Ignores a duplicate record.</summary>
    public PartitionSegments With(RemoteSegment started) =>
        ById.ContainsKey(started.Id) || started.State == SegmentState.DeleteFinished
            ? this
            : this with
            {
                ById = ById.Add(started.Id, started),
            };

    /// <summary>Applies a state transition. Ignores an invalid transition.</summary>
    /// <param name="isSweep">Whether the writer considered the upload abandoned.</param>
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
