using LogCluster.Protocol;

namespace LogCluster.Messaging.Queues;

/// <summary>A record that a share partition has read from its log and that is not done. It holds no bytes of the record.</summary>
public sealed class OpenRecord(long offset, SourceBatch batch)
{
    public long Offset => offset;

    public SourceBatch Batch => batch;

    /// <summary>Set where keys are ordered. Two keys with one hash only wait for each other.</summary>
    public uint? KeyHash { get; init; }

    /// <summary>On the wall clock.</summary>
    public long ExpiresAtMs { get; init; } = long.MaxValue;

    public short DeliveryCount { get; set; }

    /// <summary>Its last delivery was counted but never left the broker, so the next one has the same number.</summary>
    public bool IsUnsent { get; set; }

    public Acquisition? Holder { get; set; }

    /// <summary>Set while its dead letter has to be written.</summary>
    public DeathReason Reason { get; set; }

    public OpenRecord? NextOfKey { get; set; }

    public QueueNotes.Letter ToLetter() =>
        new()
        {
            Offset = offset,
            DeliveryCount = DeliveryCount,
            Reason = (sbyte)Reason,
        };
}

/// <summary>The batch of a record. Consumers get whole batches, and the offsets that they may use.</summary>
public sealed record SourceBatch(long BaseOffset, long NextOffset, int SizeBytes, long TimestampMs);

/// <summary>The numbers are stored.</summary>
public enum DeathReason : sbyte
{
    Rejected,
    DeliveryLimit,
    Expired,
}

/// <summary>How a record left the log before its group was done with it.</summary>
public enum LossReason
{
    Retention,
    Compaction,
    Truncation,
}

/// <summary>Learns how records end, for metrics and the log. Called under the lock of a share partition.</summary>
public interface IQueueObserver
{
    void OnAccepted(int count);

    void OnDead(DeathReason reason, bool hasDeadLetter);

    void OnLost(LossReason reason, long count);
}
