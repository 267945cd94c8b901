using System.Collections.Immutable;
using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>Carries the outcome of transactions to their partitions (WriteTxnMarkers).</summary>
public interface IMarkerSender
{
    /// <summary>
    /// Sends markers until every partition has received its marker, and reports to
    /// <see cref="TransactionCoordinator.OnMarkersWrittenAsync"/>. Called on the thread of the shard, and again by the next coordinator.
    /// </summary>
    void Send(PendingMarkers pending, TransactionCoordinator coordinator);
}

/// <summary>A transaction whose outcome is committed, and whose partitions need markers.</summary>
/// <param name="Shard">The partition of <c>__transaction_state</c> that holds it.</param>
/// <param name="CoordinatorEpoch">The leader epoch of that partition. Markers of an earlier coordinator are refused.</param>
/// <param name="HasOwnEpoch">Each transaction has an epoch of its own; <paramref name="Producer"/> has that of the markers.</param>
public sealed record PendingMarkers(
    int Shard,
    int CoordinatorEpoch,
    TransactionalProducer Producer,
    bool IsCommit,
    bool HasOwnEpoch,
    ImmutableSortedSet<TopicPartition> Partitions
)
{
    /// <summary>
    /// The log offset after the record that decided the outcome. With older clients, only this distinguishes the transaction from the next
    /// one, which has the same epoch.
    /// </summary>
    public required long DecisionEndOffset { get; init; }

    /// <summary>The start time of the transaction; see <see cref="TransactionIdentity"/>.</summary>
    public long StartedMs { get; init; } = -1;
}
