using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// Whether a producer's transactional offsets are flushed in a cluster with durable topics (decision 0015). The coordinator stores the
/// value with the transactional id, and InitProducerId resets it.
/// <code>
/// from        event                                                     to
/// Unknown     commits offsets, and uses no durable topic                Checkpoint
/// Unknown     uses a durable topic in a transaction with offsets        Durable
/// Checkpoint  begins a transaction                                      Unflushed
/// Unflushed   is fenced, or reaches a checkpoint epoch                  Checkpoint
/// Unflushed   adds an offset of a durable topic                         Escalating
/// Unflushed   commits with a durable topic, after an offset flush       Durable
/// Escalating  commits after an offset flush, or begins a transaction    Durable
/// </code>
/// Only the state <see cref="Unflushed"/> skips flushes. A coordinator that loads <see cref="Unknown"/> or <see cref="Durable"/> therefore
/// knows that no power failure has lost the offsets of the producer's transaction.
/// </summary>
internal enum OffsetDurability : sbyte
{
    /// <summary>The offsets are flushed, because the producer has not shown yet which topics they depend on.</summary>
    Unknown = 0,

    /// <summary>The offsets are flushed, because they have depended on a durable topic.</summary>
    Durable = 1,

    /// <summary>This outcome is flushed, but the next transaction need not be.</summary>
    Checkpoint = 2,

    /// <summary>The offsets are not flushed, and the transaction only if it writes to a durable topic.</summary>
    Unflushed = 3,

    /// <summary>The transaction began unflushed, and now has an offset of a durable topic.</summary>
    Escalating = 4,
}

/// <summary>The transitions of <see cref="OffsetDurability"/>.</summary>
internal static class OffsetDurabilities
{
    /// <summary>
    /// A record whose epoch is a multiple of this interval is flushed, so a power failure loses only epochs below the next multiple.
    /// </summary>
    public const int CheckpointInterval = 1_024;

    public static OffsetDurability AtCheckpoint(this OffsetDurability state) =>
        state == OffsetDurability.Unflushed ? OffsetDurability.Checkpoint : state;

    public static OffsetDurability AtBegin(this OffsetDurability state) =>
        state switch
        {
            OffsetDurability.Checkpoint => OffsetDurability.Unflushed,
            OffsetDurability.Escalating => OffsetDurability.Durable,
            _ => state,
        };

    public static OffsetDurability WithDurableOffsets(this OffsetDurability state)
    {
        Invariant.Check(state != OffsetDurability.Checkpoint);
        return state is OffsetDurability.Unflushed or OffsetDurability.Escalating ? OffsetDurability.Escalating : OffsetDurability.Durable;
    }

    /// <summary>Returns whether a power failure may lose the records that follow a record in this state.</summary>
    public static bool MayLoseRecords(this OffsetDurability state) => state is OffsetDurability.Checkpoint or OffsetDurability.Unflushed;
}

/// <summary>What a group coordinator reports before it writes the offsets of a transaction.</summary>
/// <param name="LeaderEpoch">The leader epoch of its <c>__consumer_offsets</c> partition. A power failure changes it.</param>
/// <param name="Topics">The topics to which the offsets belong.</param>
public readonly record struct OffsetsClaim(int LeaderEpoch, List<string> Topics);

/// <summary>The transaction coordinator's response to an <see cref="OffsetsClaim"/>.</summary>
/// <param name="StartedMs">The start time of the transaction; -1 if it is unknown.</param>
/// <param name="MaySkipFlush">Whether the offsets may be acknowledged without a flush.</param>
/// <param name="CoordinatorEpoch">The epoch of the transaction coordinator, which may have been deposed.</param>
public readonly record struct OffsetsGrant(ErrorCode Error, long StartedMs = -1, bool MaySkipFlush = false, int CoordinatorEpoch = -1);

/// <summary>Identifies one transaction. Epochs do not suffice, because older clients use one epoch for many transactions.</summary>
public sealed record TransactionIdentity(string TransactionalId, long ProducerId, long StartedMs);

/// <summary>Makes the unflushed offsets of a transaction durable before its commit. Thread-safe.</summary>
public interface IOffsetsFlusher
{
    /// <summary>
    /// Flushes a <c>__consumer_offsets</c> partition on all in-sync replicas. Returns FENCED_LEADER_EPOCH if the leader epoch has changed,
    /// so that offsets may be lost; other errors are retriable.
    /// </summary>
    Task<ErrorCode> FlushAsync(int partition, int leaderEpoch);
}
