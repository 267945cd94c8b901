using System.Runtime.InteropServices;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>A share group member's lock on the records of one fetch response.</summary>
public sealed class Acquisition(string memberId, long endMs) : Holder
{
    public string MemberId => memberId;

    public long EndMs => endMs;

    /// <summary>The monotonic time at which the member received the oldest record. A renewal retains it.</summary>
    public long DeliveredMs { get; set; }

    /// <summary>The records that this acquisition locked, in offset order, including records that have since been unlocked.</summary>
    public List<OpenRecord> Records { get; } = [];

    public IEnumerable<OpenRecord> Held => Records.Where(record => record.Holder == this);

    public int HeldCount { get; set; }

    public bool IsLastAttempt { get; set; }

    /// <summary>
    /// Whether a former leader granted the lock. The member may fetch the records again, because clients drop their pending
    /// acknowledgements.
    /// </summary>
    public bool IsInherited { get; set; }

    /// <summary>
    /// Whether the member received these records from a former leader, and so may process them even if this response fails.
    /// </summary>
    public bool RepeatsInherited { get; set; }

    /// <summary>
    /// Whether the lock expires without counting a delivery attempt, because the broker may have delayed the member's acknowledgement.
    /// </summary>
    public bool IsExcused { get; set; }

    /// <summary>Whether the consumer has chosen the end of this lease, so that automatic renewals do not change it.</summary>
    public bool IsPostponed { get; init; }

    /// <summary>The acquired offsets, as a response lists them.</summary>
    public List<ShareFetchResponse.AcquiredRecords> Ranges { get; } = [];

    internal void Add(OpenRecord record)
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

    /// <summary>The total size in bytes of the batches that contain the acquired records.</summary>
    public int SizeBytes { get; set; }
}

/// <summary>The remaining record and byte limits of a fetch.</summary>
/// <param name="CompletesBatch">Whether the fetch may exceed the record limit to complete a batch (KIP-1206).</param>
/// <param name="HasOthers">Whether the fetch has already acquired records from other partitions.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct AcquireLimits(int Records, int Bytes, bool CompletesBatch, bool HasOthers = false)
{
    /// <summary>The duration of the lock; null for the group's setting.</summary>
    public int? LockMs { get; init; }
}
