using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Shards;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The group coordinator's operations on <see cref="UnflushedOffsets"/> (docs/internals/coordinators.md#transactions-of-release-012).
/// Thread-safe.
/// </summary>
public sealed class PendingOffsetService
{
    /// <summary>A record without effect. Replicas flush it, and so all earlier records, because they do not know its topic.</summary>
    private static readonly StateRecord Barrier = GroupRecords.OffsetTombstone(groupId: "", topic: "", partition: 0);

    private readonly CoordinatorShards<GroupStateMachine> _shards;
    private readonly TimeSpan _timeout;

    internal PendingOffsetService(CoordinatorShards<GroupStateMachine> shards, TimeSpan timeout) => (_shards, _timeout) = (shards, timeout);

    /// <summary>Returns the leader epoch of a group's partition; null if this node is not its coordinator.</summary>
    public int? LeaderEpochOf(string groupId) => _shards.Find(groupId)?.Log.LeaderEpoch.Value;

    /// <summary>Returns the error for a group whose partition this node does not lead.</summary>
    public ErrorCode RefusalOf(string groupId) => _shards.NotLeading(_shards.PartitionOf(groupId));

    /// <summary>Returns whether a group's partition may have unflushed pending offsets.</summary>
    public bool MayHaveUnflushed(string groupId) => _shards.Find(groupId)?.Host.Machine.MayHaveUnflushedOffsets == true;

    /// <summary>
    /// Flushes a partition on all in-sync replicas, for a 0.12 coordinator. Returns FENCED_LEADER_EPOCH if the leader epoch has changed,
    /// because a power failure may then have lost offsets.
    /// </summary>
    public Task<ErrorCode> FlushAsync(int partition, int leaderEpoch) =>
        _shards.RunAsync<ErrorCode>(
            partition,
            (_, log) =>
                log.LeaderEpoch.Value == leaderEpoch ? new Decision<ErrorCode>([Barrier], ErrorCode.None) : ErrorCode.FencedLeaderEpoch,
            error => error,
            _timeout
        );

    /// <summary>Aborts the pending offsets of a transaction that will get no marker. Returns true if it discarded any.</summary>
    public Task<bool> DiscardOrphansAsync(int partition, TransactionIdentity transaction) =>
        _shards.RunAsync(
            partition,
            (machine, log) =>
                machine.Table.Unflushed.Find(transaction.ProducerId) == transaction
                && log.Transactions?.AbortMarkerOf(transaction.ProducerId) is { } abort
                    ? new Decision<bool>([], true) { Transaction = new(abort.ProducerId, abort.ProducerEpoch, abort.End) }
                    : false,
            _ => false,
            _timeout,
            hasOwnBatch: true
        );
}
