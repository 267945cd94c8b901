using LogCluster.Coordinators.ShareStates;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Tracks the unfinished records that a <see cref="DeliveryWindow"/> has not admitted, without an object per record. It decides their
/// admission order, and how all record states are stored: as ranges (<see cref="OffsetBacklog"/>) or cursors
/// (<see cref="PriorityBacklog"/>). Not thread-safe.
/// </summary>
internal abstract class Backlog
{
    /// <summary>The offset of the next record to admit to the window. It may be beyond the log end.</summary>
    public abstract long NextOffset { get; }

    /// <summary>The priority of the next record to admit. Records of lower priority must wait for it.</summary>
    public virtual int NextPriority => 0;

    /// <summary>A lower bound on the offsets in the backlog.</summary>
    public abstract long FirstOffset { get; }

    /// <summary>The end of the tracked offsets: no record at or above this offset has a delivery state.</summary>
    public abstract long KnownEndOffset { get; }

    /// <summary>Whether records tracked by a former leader remain to be admitted. They may have locks, backoffs or dead letters.</summary>
    public abstract bool HasInherited { get; }

    /// <summary>Whether the backlog has changes that are not stored yet.</summary>
    public abstract bool HasChanges { get; }

    /// <summary>The backlog's estimated memory use in bytes.</summary>
    public abstract long SizeBytes { get; }

    /// <summary>Counts the backlog records below an offset. Unscanned offsets are included, although some may contain no record.</summary>
    public abstract long CountBelow(long endOffset);

    public abstract bool Contains(long offset);

    /// <summary>Returns the stored delivery count of a record in the backlog.</summary>
    public abstract short DeliveryCountOf(long offset);

    /// <summary>Removes the record at <see cref="NextOffset"/>, and returns its stored state.</summary>
    public abstract (DeliveryState State, short DeliveryCount) TakeNext();

    /// <summary>
    /// Archives records from the head of the backlog while they are within the offset range. Returns the number archived.
    /// </summary>
    public abstract long SkipNext(long firstOffset, long endOffset);

    /// <summary>Archives all backlog records below an offset. Returns the number archived.</summary>
    public abstract long DropBelow(long offset);

    /// <summary>Archives all backlog records below an offset, except those in <c>kept</c>, which must be in ascending order.</summary>
    public abstract void Purge(long endOffset, IReadOnlyList<OpenRecord> kept);

    /// <summary>Marks a record as done, even if it is still in the backlog.</summary>
    public abstract void Finish(StateRange done);

    /// <summary>Marks a record selected by a cursor as done. Any number of waiting records may precede it.</summary>
    /// <param name="openCount">The number of open records in the window.</param>
    public virtual void FinishSelected(StateRange done, int openCount) => Finish(done);

    /// <summary>Returns the first backlog offset at or after the given offset.</summary>
    public abstract long NextFrom(long offset);

    /// <summary>Records a delivery state change for the next state write.</summary>
    public abstract void Record(StateRange change);

    /// <summary>Returns the lowest offset among the admitted open records, or null if there are none.</summary>
    public abstract long? FirstOf(LinkedList<OpenRecord> admitted);

    /// <summary>The number of records above the start offset that are done.</summary>
    public abstract long CountDone(long startOffset, int admittedCount);

    /// <summary>Returns the ranges that have changed since the last call.</summary>
    public abstract IReadOnlyList<StateRange> TakeChanges(long startOffset);

    /// <summary>Adds the backlog state that offset ranges cannot express to a state write.</summary>
    public virtual void Describe(DeclaredNotes notes, LinkedList<OpenRecord> admitted) { }

    public abstract void TrimExcess();
}

/// <summary>Inspects each backlog record once, in log order, ahead of its admission to the window.</summary>
public interface IBacklogSurvey
{
    /// <summary>The offset below which the survey has seen all records.</summary>
    long EndOffset { get; }

    void Add(long offset, in MessageFacts facts);

    /// <summary>Advances the survey to an offset, over a range without records.</summary>
    void SkipTo(long offset);
}
