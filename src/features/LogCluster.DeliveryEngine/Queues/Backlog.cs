using LogCluster.Coordinators.ShareStates;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The records of a queue that are not done, and that its <see cref="DeliveryWindow"/> has not admitted. It has no object for any of them.
/// It decides in which order they enter the window, and in which form the states of all records are stored: an
/// <see cref="OffsetBacklog"/> as ranges, a <see cref="PriorityBacklog"/> as cursors. Not thread-safe.
/// </summary>
internal abstract class Backlog
{
    /// <summary>The record that enters the window next. It may lie beyond the end of the log.</summary>
    public abstract long NextOffset { get; }

    /// <summary>Records of a lower priority must wait for that record.</summary>
    public virtual int NextPriority => 0;

    /// <summary>It has no record below this offset.</summary>
    public abstract long FirstOffset { get; }

    /// <summary>No record from this offset on has a state.</summary>
    public abstract long KnownEndOffset { get; }

    /// <summary>A former leader knew records that this one has not admitted. They may have locks, backoffs or dead letters.</summary>
    public abstract bool HasInherited { get; }

    /// <summary>The stored form is out of date.</summary>
    public abstract bool HasChanges { get; }

    /// <summary>An estimate of its memory.</summary>
    public abstract long SizeBytes { get; }

    /// <summary>Counts its records below an offset. Offsets that it has not seen count too, although some may have no record.</summary>
    public abstract long CountBelow(long endOffset);

    public abstract bool Contains(long offset);

    /// <summary>The stored count of a record that it contains.</summary>
    public abstract short DeliveryCountOf(long offset);

    /// <summary>Removes the record at <see cref="NextOffset"/>, and returns its stored state.</summary>
    public abstract (DeliveryState State, short DeliveryCount) TakeNext();

    /// <summary>Archives the next records, for as long as they lie between these offsets. Returns their number.</summary>
    public abstract long SkipNext(long firstOffset, long endOffset);

    /// <summary>Archives all its records below an offset. Returns their number.</summary>
    public abstract long DropBelow(long offset);

    /// <summary>Archives all its records below an offset, except the given ones, which are in ascending order.</summary>
    public abstract void Purge(long endOffset, IReadOnlyList<OpenRecord> kept);

    /// <summary>Ends a record that it may still contain.</summary>
    public abstract void Finish(StateRange done);

    /// <summary>Ends a record that a cursor has selected, and that may lie behind any number of waiting records.</summary>
    /// <param name="openCount">The number of open records in the window.</param>
    public virtual void FinishSelected(StateRange done, int openCount) => Finish(done);

    /// <summary>Returns the first offset from this one on that it contains.</summary>
    public abstract long NextFrom(long offset);

    /// <summary>Notes a new state of a record, to be stored.</summary>
    public abstract void Record(StateRange change);

    /// <summary>The lowest offset among the admitted records that are open; null without any.</summary>
    public abstract long? FirstOf(LinkedList<OpenRecord> admitted);

    /// <summary>The number of records above the start offset that are done.</summary>
    public abstract long CountDone(long startOffset, int admittedCount);

    /// <summary>Returns the ranges that have changed since the last call.</summary>
    public abstract IReadOnlyList<StateRange> TakeChanges(long startOffset);

    /// <summary>Adds the part of its state that ranges cannot express.</summary>
    public virtual void Describe(DeclaredNotes notes, LinkedList<OpenRecord> admitted) { }

    public abstract void TrimExcess();
}

/// <summary>Looks at each record of a backlog once, in the order of the log, long before the record enters the window.</summary>
public interface IBacklogSurvey
{
    /// <summary>It has seen the records below this offset.</summary>
    long EndOffset { get; }

    void Add(long offset, in MessageFacts facts);

    /// <summary>There is no further record below this offset.</summary>
    void SkipTo(long offset);
}
