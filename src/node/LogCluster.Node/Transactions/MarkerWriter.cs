using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Partitions;
using LogCluster.Replication;

namespace LogCluster.Node.Transactions;

/// <summary>
/// Writes transaction markers to the partitions that this node leads. Markers for <c>__consumer_offsets</c> go through the group
/// coordinator, which must also publish or discard the transaction's offsets. Thread-safe.
/// </summary>
public sealed class MarkerWriter(PartitionTable partitions, GroupCoordinator groups)
{
    private static readonly TimeSpan ReplicationTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Appends a marker, and completes when it is committed or has failed. The append happens before the first wait.</summary>
    public async Task<ErrorCode> WriteAsync(TransactionMarker marker, TopicPartition target)
    {
        if (target.Topic == SystemTopic.Offsets.Name)
            return await EndGroupOffsetsAsync(marker, target.Partition);
        // Only its state machine appends to that topic, and no transaction has a part there.
        if (target.Topic == SystemTopic.Transactions.Name || partitions.Find(target.Topic, target.Partition) is not { } partition)
            return ErrorCode.UnknownTopicOrPartition;
        var appended = partition.Producing.Append(marker);
        return appended.Error == ErrorCode.None
            ? await partition.Producing.WaitForReplicasAsync(appended, ReplicationTimeout)
            : appended.Error;
    }

    /// <summary>
    /// Writes a marker through the group coordinator. Coordinator errors become partition errors, which transaction coordinators retry.
    /// </summary>
    private async Task<ErrorCode> EndGroupOffsetsAsync(TransactionMarker marker, int partition) =>
        await groups.EndTransactionAsync(partition, marker) switch
        {
            ErrorCode.NotCoordinator or ErrorCode.CoordinatorLoadInProgress => ErrorCode.NotLeaderOrFollower,
            ErrorCode.CoordinatorNotAvailable => ErrorCode.NotEnoughReplicas,
            var error => error,
        };
}
