using System.Collections.Concurrent;
using System.Collections.Immutable;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication;

namespace LogCluster.Node.Transactions;

/// <summary>
/// Sends transaction markers to the partition leaders, retries until all are written, and reports completion to the coordinator.
/// Thread-safe.
/// </summary>
public sealed class MarkerSender(MarkerWriter writer, LeaderRouter router, NodeFailures failures) : IMarkerSender
{
    private const short WriteTxnMarkersVersion = 2;

    /// <summary>The initial retry backoff: about the time that a new leader takes to learn of its election.</summary>
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(25);

    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The transactions whose markers are in flight. A reloaded coordinator requests the same markers again, but they must not be sent
    /// twice: with older clients, the duplicate could end the next transaction.
    /// </summary>
    private readonly ConcurrentDictionary<(int Shard, int CoordinatorEpoch, long DecisionEndOffset), bool> _sending = new();

    /// <summary>
    /// Starts sending a transaction's markers in the background. Never throws. If this node stops first, the next coordinator resends them.
    /// </summary>
    public void Send(PendingMarkers pending, TransactionCoordinator coordinator) =>
        SendOnceAsync(pending, coordinator).OnFailure(failure => failures.Report(FailureDomain.Coordinator, "of transactions", failure));

    private async Task SendOnceAsync(PendingMarkers pending, TransactionCoordinator coordinator)
    {
        var key = (pending.Shard, pending.CoordinatorEpoch, pending.DecisionEndOffset);
        if (!_sending.TryAdd(key, true))
            return;
        try
        {
            await SendAsync(pending, coordinator);
        }
        catch (Exception) when (router.IsStopped)
        {
            // The node is stopping.
        }
        finally
        {
            _sending.TryRemove(key, out _);
        }
    }

    private Task SendAsync(PendingMarkers pending, TransactionCoordinator coordinator)
    {
        var marked = ImmutableSortedSet<TopicPartition>.Empty;
        return router.RetryAsync(FirstPause, PauseMax, async () =>
        {
            var unmarked = pending.Partitions.Except(marked).ToLookup(partition => QueueParticipants.QueueOf(partition) is not null);
            var queues = unmarked[true].Select(queue => (Name: queue, IsStored: SendToQueueAsync(pending, queue, coordinator))).ToList();
            marked = marked.Union(await WriteAsync(pending, [.. unmarked[false]]));
            foreach (var (queue, isStored) in queues)
                marked = await isStored ? marked.Add(queue) : marked;
            // Reports all of them each time: the coordinator may have read its state again. It may also have committed a report that
            // failed, so no partition gets a second marker.
            var error = await coordinator.OnMarkersWrittenAsync(pending, marked);
            // Another coordinator sends the markers again.
            return error == ErrorCode.NotCoordinator || (error == ErrorCode.None && marked.IsSupersetOf(pending.Partitions));
        });
    }

    /// <summary>Sends a transaction's outcome to a queue. Returns true if the queue has stored the outcome, or no longer exists.</summary>
    private Task<bool> SendToQueueAsync(PendingMarkers pending, TopicPartition queue, TransactionCoordinator coordinator) =>
        coordinator.Queues.Current?.SendOutcomeAsync(pending, QueueParticipants.QueueOf(queue)!.Value, queue.Partition)
        ?? Task.FromResult(router.LeaderOf(new(SystemTopic.AmqpTopology.Name, 0)) is null);

    /// <summary>Writes a transaction's markers, and returns the partitions that now have a marker or no longer require one.</summary>
    private async Task<List<TopicPartition>> WriteAsync(PendingMarkers pending, IReadOnlyList<TopicPartition> partitions)
    {
        var deleted = partitions.Where(partition => router.LeaderOf(partition) is null).ToList();
        var results = await router.CallAsync(
            partitions,
            led => ReportFailureAsync(WriteHereAsync(pending, led)),
            (leader, led) => ReportFailureAsync(WriteThereAsync(leader, pending, led))
        );
        // With a newer epoch in its log, a partition has nothing left of this transaction.
        var written = results.Where(result => result.Error is ErrorCode.None or ErrorCode.InvalidProducerEpoch);
        return [.. deleted, .. written.Select(result => result.Partition)];

        // An unexpected failure at one leader must not hide the markers that the others have written.
        async Task<List<TResult>> ReportFailureAsync<TResult>(Task<List<TResult>> writing)
        {
            try
            {
                return await writing;
            }
            catch (Exception e) when (e is not IOException && !router.IsStopped)
            {
                failures.Report(FailureDomain.Coordinator, $"markers of transaction {Excerpt.Of(pending.Producer.TransactionalId)}", e);
                return [];
            }
        }
    }

    private async Task<List<(TopicPartition Partition, ErrorCode Error)>> WriteHereAsync(
        PendingMarkers pending,
        List<TopicPartition> partitions
    )
    {
        var marker = new TransactionMarker(
            pending.Producer.ProducerId,
            pending.Producer.ProducerEpoch,
            new EndTransactionMarker(pending.IsCommit, pending.CoordinatorEpoch),
            pending.HasOwnEpoch
        )
        {
            StartedMs = pending.StartedMs,
        };
        var writing = partitions.Select(partition => (Partition: partition, Error: writer.WriteAsync(marker, partition))).ToList();
        var results = new List<(TopicPartition Partition, ErrorCode Error)>();
        foreach (var (partition, error) in writing)
            results.Add((partition, await error));
        return results;
    }

    private async Task<List<(TopicPartition Partition, ErrorCode Error)>> WriteThereAsync(
        NodeId leader,
        PendingMarkers pending,
        List<TopicPartition> partitions
    )
    {
        var marker = new WriteTxnMarkersRequest.WritableTxnMarker
        {
            ProducerId = pending.Producer.ProducerId,
            ProducerEpoch = pending.Producer.ProducerEpoch,
            TransactionResult = pending.IsCommit,
            CoordinatorEpoch = pending.CoordinatorEpoch,
            TransactionVersion = pending.HasOwnEpoch ? (sbyte)2 : (sbyte)0,
            StartTimeMs = partitions.Exists(partition => partition.Topic == SystemTopic.Offsets.Name) ? pending.StartedMs : -1,
        };
        foreach (var (topic, indexes) in partitions.ByTopic())
            marker.Topics.Add(new() { Name = topic, PartitionIndexes = indexes });
        using var response = await router.SendAsync(leader, new WriteTxnMarkersRequest { Markers = [marker] }, WriteTxnMarkersVersion);
        return
        [
            .. from result in response.Body.Markers
            from topic in result.Topics
            from partition in topic.Partitions
            select (new TopicPartition(topic.Name, partition.PartitionIndex), partition.ErrorCode),
        ];
    }
}
