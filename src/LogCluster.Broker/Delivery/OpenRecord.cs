using System.Runtime.InteropServices;
using LogCluster.Protocol;

namespace LogCluster.Broker.Delivery;

/// <summary>A record that a share partition has read from its log and that is not done. It holds no bytes of the record.</summary>
internal sealed class OpenRecord(long offset, SourceBatch batch)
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
internal sealed record SourceBatch(long BaseOffset, long NextOffset, int SizeBytes, long TimestampMs);

/// <summary>The lock of a member on the records of one response.</summary>
internal sealed class Acquisition(string memberId, long endMs)
{
    public string MemberId => memberId;

    public long EndMs => endMs;

    /// <summary>In the order of their offsets, including those that it no longer holds.</summary>
    public List<OpenRecord> Records { get; } = [];

    public IEnumerable<OpenRecord> Held => Records.Where(record => record.Holder == this);

    public int HeldCount { get; set; }

    /// <summary>Its records as the response lists them.</summary>
    public List<ShareFetchResponse.AcquiredRecords> Ranges { get; } = [];

    public void Add(OpenRecord record)
    {
        record.Holder = this;
        Records.Add(record);
        HeldCount++;
        if (Ranges is [.., var last] && last.LastOffset + 1 == record.Offset && last.DeliveryCount == record.DeliveryCount)
            last.LastOffset++;
        else
            Ranges.Add(
                new()
                {
                    FirstOffset = record.Offset,
                    LastOffset = record.Offset,
                    DeliveryCount = record.DeliveryCount,
                }
            );
    }

    /// <summary>The size of the batches of its records.</summary>
    public int SizeBytes { get; set; }
}

/// <summary>The numbers are stored.</summary>
internal enum DeathReason : sbyte
{
    Rejected,
    DeliveryLimit,
    Expired,
}

/// <summary>How a record left the log before its group was done with it.</summary>
internal enum LossReason
{
    Retention,
    Compaction,
    Truncation,
}

/// <summary>The verdict of a member on some offsets: one type for all of them, or one for each.</summary>
internal sealed record Acknowledgement(long First, long Last, List<sbyte> Types)
{
    /// <summary>Far more than a member can hold.</summary>
    private const int OffsetsMax = 1 << 16;

    public AcknowledgeType TypeOf(long offset) => (AcknowledgeType)Types[Types.Count == 1 ? 0 : (int)(offset - First)];

    /// <summary>The ranges must ascend without an overlap.</summary>
    public static bool AreValid(IReadOnlyList<Acknowledgement> all, bool mayRenew)
    {
        var (previous, room, highest) = (-1L, (long)OffsetsMax, mayRenew ? AcknowledgeType.Renew : AcknowledgeType.Reject);
        foreach (var (first, last, types) in all)
        {
            if (first <= previous || last < first || last - first >= room || (types.Count != 1 && types.Count != last - first + 1))
                return false;
            if (types.Exists(type => type < 0 || type > (sbyte)highest))
                return false;
            (previous, room) = (last, room - (last - first + 1));
        }
        return true;
    }
}

/// <summary>How much a fetch may still acquire.</summary>
/// <param name="CompletesBatch">It may exceed its number of records to the end of a batch (KIP-1206).</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct AcquireLimits(int Records, int Bytes, bool CompletesBatch);

/// <summary>Learns how records end, for metrics and the log. Called under the lock of a share partition.</summary>
internal interface IQueueObserver
{
    void OnAccepted(int count);

    void OnDead(DeathReason reason, bool hasDeadLetter);

    void OnLost(LossReason reason, long count);
}
