using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A record that is not done, and that a <see cref="DeliveryWindow"/> has in memory. Only that window changes it. It holds no bytes of the
/// record, unless a queue without a log keeps them in a subclass.
/// </summary>
public class OpenRecord(long offset, SourceBatch batch, MessageFacts facts)
{
    public long Offset => offset;

    public SourceBatch Batch { get; private set; } = batch;

    public MessageFacts Facts { get; private set; } = facts;

    /// <summary>The bytes of its message that it keeps in memory.</summary>
    public virtual int ResidentBytes => 0;

    /// <summary>Releases that memory when the record leaves its window.</summary>
    public virtual void ReleaseContent() { }

    public RecordState State { get; private set; }

    /// <summary>The attempts that have failed, and the running one while a member has it.</summary>
    public short DeliveryCount { get; internal set; }

    /// <summary>The member's lock or the consumer that has it, while it is acquired.</summary>
    public Holder? Holder { get; internal set; }

    /// <summary>Why the queue gave it up, while it is archiving.</summary>
    public DeathReason Reason { get; internal set; }

    /// <summary>A consumer has given it back without a failure. This is not stored: the next leader has the marks.</summary>
    internal bool WasReturned { get; set; }

    /// <summary>Whether a <see cref="QueueCursor"/> has selected the record, so that its facts are known before it is admitted.</summary>
    internal bool IsSelected { get; set; }

    /// <summary>A router has taken it from the <see cref="DeadRecords"/>.</summary>
    internal bool IsRouted { get; set; }

    /// <summary>It has an entry in the heap of <see cref="AvailableRecords"/>, which may be out of date.</summary>
    internal bool IsInHeap { get; set; }

    /// <summary>Its neighbours among the open records of its key; see <see cref="KeyChains"/>.</summary>
    internal OpenRecord? PreviousOfKey { get; set; }

    internal OpenRecord? NextOfKey { get; set; }

    public QueueNotes.DeadLetter ToDeadLetter() =>
        new()
        {
            Offset = offset,
            DeliveryCount = DeliveryCount,
            Reason = (sbyte)Reason,
        };

    /// <summary>Allows the transitions of the table above <see cref="DeliveryWindow"/>.</summary>
    internal void MoveTo(RecordState next)
    {
        Invariant.Check(
            State switch
            {
                RecordState.Blocked or RecordState.Acquired => true,
                RecordState.Available => next is RecordState.Acquired or RecordState.Archiving or RecordState.Done,
                RecordState.BackingOff => next != RecordState.BackingOff && (next != RecordState.Blocked || IsSelected),
                RecordState.Archiving => next == RecordState.Done,
                _ => false,
            }
        );
        Invariant.Check((Holder is not null) == (next == RecordState.Acquired));
        State = next;
    }

    /// <summary>Completes a record that was opened before the log had been read so far.</summary>
    internal void Describe(OpenRecord read) => (Batch, Facts) = (read.Batch, read.Facts);
}

/// <summary>All that a <see cref="DeliveryWindow"/> knows of the content of a message.</summary>
/// <param name="TimestampMs">Its TTL counts from here, on the wall clock. Negative if it never expires.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct MessageFacts(long TimestampMs)
{
    /// <summary>The facts of a record whose batch was not unpacked.</summary>
    public static MessageFacts Unknown { get; } = new(TimestampMs: -1);

    /// <summary>Its own TTL, which can only shorten that of the queue.</summary>
    public long TtlMs { get; init; } = long.MaxValue;

    /// <summary>Counts towards the length of its queue.</summary>
    public int BodyBytes { get; init; }

    /// <summary>About the size of the whole message, without compression.</summary>
    public int SizeBytes { get; init; }

    /// <summary>Higher ones come first. At most <see cref="ScanSettings.PriorityMax"/>.</summary>
    public byte Priority { get; init; }

    /// <summary>Orders the records of one key; null without such an order. Two keys with one hash only wait for each other.</summary>
    public uint? KeyHash { get; init; }

    /// <summary>Identifies its message group; 0 without one. Two groups with one hash share a consumer.</summary>
    public uint GroupHash { get; init; }
}

/// <summary>Where a record is on its way through a <see cref="DeliveryWindow"/>.</summary>
public enum RecordState
{
    /// <summary>It waits for an earlier record of its key, or until the log has been read so far.</summary>
    Blocked,
    Available,
    Acquired,
    BackingOff,
    Archiving,
    Done,
}

/// <summary>The batch of a record. Consumers get batches or their excerpts, and the offsets that they may use.</summary>
public sealed record SourceBatch(long BaseOffset, long NextOffset, int SizeBytes, long TimestampMs)
{
    /// <summary>Stands in for a batch that was not read yet, or that does not exist.</summary>
    public static SourceBatch None { get; } = new(0, 1, 0, -1);

    public long OffsetCount => NextOffset - BaseOffset;
}

/// <summary>Why a queue gives up a record. The numbers are stored.</summary>
public enum DeathReason : sbyte
{
    Rejected,
    DeliveryLimit,
    Expired,

    /// <summary>It was the first one of a queue that was too long.</summary>
    Overflow,

    /// <summary>Its queue passes all records on. It counts as accepted.</summary>
    Due,
}

/// <summary>How a group lost a record before it was done with it. The numbers are stored.</summary>
public enum LossReason
{
    Retention,
    Compaction,
    Truncation,

    /// <summary>The dead-letter topic takes no copy of it, so its dead letter only points to it.</summary>
    CopyRefused,
}

/// <summary>Learns how records end, for metrics and the log. Called under the lock of a share partition.</summary>
public interface IQueueObserver
{
    void OnAccepted(int count);

    void OnDead(DeathReason reason, bool hasDeadLetter);

    void OnLost(LossReason reason, long count);
}
