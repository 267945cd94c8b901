using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Messaging.Queues;

/// <summary>A record that a share partition has read from its log and that is not done. It holds no bytes of the record.</summary>
public sealed class OpenRecord(long offset, SourceBatch batch)
{
    public long Offset => offset;

    public SourceBatch Batch => batch;

    public RecordState State { get; private set; }

    /// <summary>Orders the records of one key; null without such an order. Two keys with one hash only wait for each other.</summary>
    public uint? KeyHash { get; init; }

    /// <summary>When the record's time to live ends, on the wall clock.</summary>
    public long ExpiresAtMs { get; init; } = long.MaxValue;

    /// <summary>The attempts that have failed, and the running one while it is acquired.</summary>
    public short DeliveryCount { get; set; }

    /// <summary>The lock on it, while it is acquired.</summary>
    public Acquisition? Holder { get; set; }

    /// <summary>Why the group gave it up, while it is archiving.</summary>
    public DeathReason Reason { get; set; }

    /// <summary>The record that is blocked behind this one.</summary>
    public OpenRecord? NextOfKey { get; set; }

    /// <summary>Allows the transitions of the table above <see cref="DeliveryWindow"/>.</summary>
    public void MoveTo(RecordState next)
    {
        Invariant.Check(
            (State, next)
                is
                    (
                        RecordState.Blocked
                            or RecordState.Acquired
                            or RecordState.Lent,
                        RecordState.Available
                            or RecordState.BackingOff
                            or RecordState.Archiving
                    )
                    or
                    (RecordState.Blocked, RecordState.Acquired)
                    or
                    (RecordState.BackingOff, RecordState.Available)
                    or
                    (RecordState.Available, RecordState.Archiving or RecordState.Lent)
                    or
                    (RecordState.Available or RecordState.Acquired, RecordState.Acquired or RecordState.Done)
                    or
                    (RecordState.Archiving or RecordState.Lent, RecordState.Done)
        );
        Invariant.Check((Holder is not null) == (next == RecordState.Acquired));
        State = next;
    }

    public QueueNotes.DeadLetter ToDeadLetter() =>
        new()
        {
            Offset = offset,
            DeliveryCount = DeliveryCount,
            Reason = (sbyte)Reason,
        };
}

/// <summary>Where a record is on its way through a <see cref="DeliveryWindow"/>.</summary>
public enum RecordState
{
    Blocked,
    Available,
    Acquired,

    /// <summary>It is with a consumer that is not a member, for as long as that takes.</summary>
    Lent,
    BackingOff,
    Archiving,
    Done,
}

/// <summary>The batch of a record. Consumers get batches or their excerpts, and the offsets that they may use.</summary>
public sealed record SourceBatch(long BaseOffset, long NextOffset, int SizeBytes, long TimestampMs)
{
    public long OffsetCount => NextOffset - BaseOffset;
}

/// <summary>How the loan of a record ends. The numbers travel between nodes.</summary>
public enum Settlement : sbyte
{
    Accepted,
    Rejected,

    /// <summary>It goes back to its old place, and counts as delivered before.</summary>
    Requeued,

    /// <summary>It goes back as it was, because it never reached a consumer.</summary>
    Unseen,

    /// <summary>The log no longer has it.</summary>
    Missing,

    /// <summary>Like <see cref="Requeued"/>, in a queue that counts each return.</summary>
    Failed,
}

/// <summary>Why a group gives up a record. The numbers are stored.</summary>
public enum DeathReason : sbyte
{
    Rejected,
    DeliveryLimit,
    Expired,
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
