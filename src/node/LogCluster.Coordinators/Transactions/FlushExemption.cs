using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// The exemption from flushes that a 0.12 coordinator stored for a producer. A power failure may have lost that producer's later records
/// and pending offsets. This release grants no exemption, and removes a stored one when the producer's open transaction ends, or its next
/// one begins (docs/internals/coordinators.md#transactions-of-release-012).
/// </summary>
internal enum FlushExemption : sbyte
{
    None = 0,

    /// <summary>This record was flushed, but the following ones were not.</summary>
    FromNextTransaction = 2,

    /// <summary>Neither this record nor the transaction's offsets were flushed.</summary>
    Granted = 3,

    /// <summary>This record was flushed, but the transaction's earlier offsets were not.</summary>
    Revoked = 4,
}

/// <summary>What a stored <see cref="FlushExemption"/> implies for a coordinator that loads it.</summary>
internal static class FlushExemptions
{
    /// <summary>Release 0.12 flushed each record whose epoch was a multiple of this interval.</summary>
    public const int FlushedEpochInterval = 1_024;

    /// <summary>Decodes the stored value. The value 1 marked a producer that had lost its exemption.</summary>
    public static FlushExemption Read(sbyte stored) =>
        Enum.IsDefined((FlushExemption)stored) ? (FlushExemption)stored : FlushExemption.None;

    /// <summary>
    /// Returns the highest epoch that a partition or a client may know. It exceeds the stored epoch if a power failure may have lost
    /// transactions that each had an epoch (KIP-890). A successor with a lower epoch would be fenced, and would not fence its predecessor.
    /// </summary>
    public static short EpochBound(this Transaction transaction) =>
        transaction
            is { Exemption: FlushExemption.FromNextTransaction or FlushExemption.Granted, ClientVersion: >= Transaction.OwnEpochVersion }
            ? (short)(transaction.ProducerEpoch | (FlushedEpochInterval - 1))
            : transaction.ProducerEpoch;

    /// <summary>Returns whether a power failure may have lost pending offsets of the open transaction.</summary>
    public static bool MayLackOffsets(this Transaction transaction) =>
        transaction is { State: TransactionState.Ongoing, Exemption: FlushExemption.Granted or FlushExemption.Revoked };
}

/// <summary>What a group coordinator reports before it writes the offsets of a transaction. A 0.12 coordinator requires it.</summary>
/// <param name="LeaderEpoch">The leader epoch of its <c>__consumer_offsets</c> partition. A power failure changes it.</param>
/// <param name="Topics">The topics to which the offsets belong.</param>
public readonly record struct OffsetsClaim(int LeaderEpoch, List<string> Topics);

/// <summary>The transaction coordinator's response to an <see cref="OffsetsClaim"/>.</summary>
/// <param name="StartedMs">The start time of the transaction; -1 if it is unknown.</param>
/// <param name="IsExempt">Whether a power failure may lose the transaction, so that its offsets must name it.</param>
/// <param name="CoordinatorEpoch">The epoch of the transaction coordinator, which may have been deposed.</param>
public readonly record struct OffsetsGrant(ErrorCode Error, long StartedMs = -1, bool IsExempt = false, int CoordinatorEpoch = -1);

/// <summary>Identifies one transaction. Epochs do not suffice, because older clients use one epoch for many transactions.</summary>
public sealed record TransactionIdentity(string TransactionalId, long ProducerId, long StartedMs);
