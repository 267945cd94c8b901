using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The in-memory state of an unfinished record, modified only by its <see cref="DeliveryWindow"/>. It excludes the message content, except
/// in subclasses for queues without a log.
/// </summary>
public class OpenRecord(long offset, SourceBatch batch, MessageFacts facts)
{
    public long Offset => offset;

    public SourceBatch Batch { get; private set; } = batch;

    public MessageFacts Facts { get; private set; } = facts;

    /// <summary>The number of message bytes that this record retains in memory.</summary>
    public virtual int ResidentBytes => 0;

    /// <summary>Releases the message's memory when the record leaves its window.</summary>
    public virtual void ReleaseContent() { }

    public RecordState State { get; private set; }

    /// <summary>The number of failed delivery attempts, plus the current attempt while a member holds the record.</summary>
    public short DeliveryCount { get; internal set; }

    /// <summary>The number of consumers that were lost while they held the record. It is not stored.</summary>
    public byte LossCount { get; internal set; }

    /// <summary>The member lock or consumer that holds the record; null unless the record is acquired.</summary>
    public Holder? Holder { get; internal set; }

    /// <summary>Why the record is being dead-lettered; valid in the Archiving state.</summary>
    public DeathReason Reason { get; internal set; }

    /// <summary>
    /// Whether a consumer requeued the record without a failure. This flag is not stored, because the next leader uses the delivery marks.
    /// </summary>
    internal bool WasReturned { get; set; }

    /// <summary>Whether a <see cref="QueueCursor"/> has selected the record, so that its facts are known before it is admitted.</summary>
    internal bool IsSelected { get; set; }

    /// <summary>Whether a router has taken the record from the <see cref="DeadRecords"/>.</summary>
    internal bool IsRouted { get; set; }

    /// <summary>Whether the record has a possibly stale entry in the <see cref="AvailableRecords"/> heap.</summary>
    internal bool IsInHeap { get; set; }

    /// <summary>The previous open record with the same key; see <see cref="KeyChains"/>.</summary>
    internal OpenRecord? PreviousOfKey { get; set; }

    internal OpenRecord? NextOfKey { get; set; }

    public QueueNotes.DeadLetter ToDeadLetter() =>
        new()
        {
            Offset = offset,
            DeliveryCount = DeliveryCount,
            Reason = (sbyte)Reason,
        };

    /// <summary>Changes the record's state. Only the transitions documented on <see cref="DeliveryWindow"/> are allowed.</summary>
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

    /// <summary>Sets the batch and facts of a record that was opened before it was read from the log.</summary>
    internal void Describe(OpenRecord read) => (Batch, Facts) = (read.Batch, read.Facts);
}

/// <summary>The message properties that a <see cref="DeliveryWindow"/> needs for delivery decisions.</summary>
/// <param name="TimestampMs">The wall-clock time when the message's TTL starts. Negative if the message never expires.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct MessageFacts(long TimestampMs)
{
    /// <summary>The facts of a record whose batch was not unpacked.</summary>
    public static MessageFacts Unknown { get; } = new(TimestampMs: -1);

    /// <summary>The message's own TTL, which can only shorten the queue TTL. Negative if the message expired before it arrived.</summary>
    public long TtlMs { get; init; } = long.MaxValue;

    /// <summary>The body size, which counts towards the queue's length limit.</summary>
    public int BodyBytes { get; init; }

    /// <summary>The approximate uncompressed size of the whole message in bytes.</summary>
    public int SizeBytes { get; init; }

    /// <summary>The message priority; higher priorities are delivered first. At most <see cref="ScanSettings.PriorityMax"/>.</summary>
    public byte Priority { get; init; }

    /// <summary>
    /// The key hash for ordered delivery; null without key ordering. A collision only makes two keys wait for each other.
    /// </summary>
    public uint? KeyHash { get; init; }

    /// <summary>The hash of the message group id; 0 if there is no group. Groups with equal hashes share a consumer.</summary>
    public uint GroupHash { get; init; }
}

/// <summary>The delivery state of a record in a <see cref="DeliveryWindow"/>.</summary>
public enum RecordState
{
    /// <summary>The record waits for an earlier record with its key, or has not been read from the log yet.</summary>
    Blocked,
    Available,
    Acquired,
    BackingOff,
    Archiving,
    Done,
}

/// <summary>
/// Describes the log batch that contains a record. Consumers receive whole or partial batches, with a list of the acquired offsets.
/// </summary>
public sealed record SourceBatch(long BaseOffset, long NextOffset, int SizeBytes, long TimestampMs)
{
    /// <summary>Stands in for a batch that was not read yet, or that does not exist.</summary>
    public static SourceBatch None { get; } = new(0, 1, 0, -1);

    public long OffsetCount => NextOffset - BaseOffset;
}

/// <summary>The reason why a queue dead-letters or discards a record. The numeric values are persisted.</summary>
public enum DeathReason : sbyte
{
    Rejected,
    DeliveryLimit,
    Expired,

    /// <summary>The record was at the head of a queue that exceeded its length limit.</summary>
    Overflow,

    /// <summary>The record is in a queue that forwards all records, and counts as accepted.</summary>
    Due,
}

/// <summary>The reason why a record was lost before its group finished processing it. The numeric values are persisted.</summary>
public enum LossReason
{
    Retention,
    Compaction,
    Truncation,

    /// <summary>The dead-letter topic rejects a copy of the record, so the dead letter only references the original.</summary>
    CopyRefused,
}

/// <summary>Receives the final outcomes of records, for metrics and logging. Called under the lock of a share partition.</summary>
public interface IQueueObserver
{
    void OnAccepted(int count);

    void OnDead(DeathReason reason, bool hasDeadLetter);

    void OnLost(LossReason reason, long count);
}
