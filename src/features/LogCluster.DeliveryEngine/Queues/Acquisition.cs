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

    /// <summary>A former leader granted the lock. Its member may fetch the records again, because clients drop their statuses.</summary>
    public bool IsInherited { get; set; }

    /// <summary>The member had these records from a former leader, so it may work on them even if this response fails.</summary>
    public bool RepeatsInherited { get; set; }

    /// <summary>The broker may have kept the member from acknowledging in time, so the end of the lock uses no attempt.</summary>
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
