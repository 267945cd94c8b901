using System.Runtime.InteropServices;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>The lock of a member on the records of one response.</summary>
public sealed class Acquisition(string memberId, long endMs) : Holder
{
    public string MemberId => memberId;

    public long EndMs => endMs;

    /// <summary>The records that it has locked, by offset, including those that it no longer holds.</summary>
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

    /// <summary>The size of the batches of its records.</summary>
    public int SizeBytes { get; set; }
}

/// <summary>How much a fetch may still acquire.</summary>
/// <param name="CompletesBatch">It may exceed its number of records to the end of a batch (KIP-1206).</param>
/// <param name="HasOthers">It has records of other partitions already.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct AcquireLimits(int Records, int Bytes, bool CompletesBatch, bool HasOthers = false);
