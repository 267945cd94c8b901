using System.Collections.Concurrent;
using LogCluster.Broker.Coordination;
using LogCluster.Broker.Runtime;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication;

namespace LogCluster.Broker.Transactions;

/// <summary>
/// Sends the markers of ended transactions to the leaders of their partitions, until each partition has one, and reports that to the
/// coordinator. Thread-safe.
/// </summary>
/// <param name="metadata">The newest image.</param>
internal sealed class MarkerSender(
    NodeId self,
    MarkerWriter writer,
    BrokerConnections brokers,
    Func<MetadataImage> metadata,
    NodeRuntime runtime
) : IDisposable
{
    private const short WriteTxnMarkersVersion = 2;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(1);

    private readonly CancellationTokenSource _stop = new();

    /// <summary>
    /// The transactions whose markers are on their way. A coordinator that has read its log again asks for the same markers, but they must
    /// not be sent twice: with older clients the second one could end the next transaction.
    /// </summary>
    private readonly ConcurrentDictionary<(int Shard, int CoordinatorEpoch, long DecisionEndOffset), bool> _sending = new();

    /// <summary>Never fails. A new coordinator sends the markers again, so it does not matter if this node ends first.</summary>
    public async void Send(PendingMarkers ended, TransactionCoordinator coordinator)
    {
        var key = (ended.Shard, ended.CoordinatorEpoch, ended.DecisionEndOffset);
        if (!_sending.TryAdd(key, true))
            return;
        try
        {
            await SendAsync(ended, coordinator);
        }
        catch (Exception) when (_stop.IsCancellationRequested)
        {
            // The node is stopping.
        }
        finally
        {
            _sending.TryRemove(key, out _);
        }
    }

    private async Task SendAsync(PendingMarkers ended, TransactionCoordinator coordinator)
    {
        var backoff = new Backoff(runtime.Time, PauseMax);
        var (unmarked, marked) = (ended.Partitions, ended.Partitions.Clear());
        while (true)
        {
            try
            {
                var sending = unmarked
                    .GroupBy(LeaderOf)
                    .OrderBy(led => led.Key)
                    .Select(led => SendToAsync(led.Key, ended, [.. led]))
                    .ToList();
                foreach (var task in sending)
                    marked = marked.Union(await task);
            }
            catch (Exception e) when (!_stop.IsCancellationRequested)
            {
                runtime.Failures.Report(
                    FailureDomain.Coordinator,
                    $"markers of transaction {Excerpt.Of(ended.Producer.TransactionalId)}",
                    e
                );
            }

            unmarked = unmarked.Except(marked);
            // Reports all of them each time: the coordinator may have read its state again. It may also have committed a report that
            // failed, so no partition gets a second marker.
            var answer = await coordinator.OnMarkersWrittenAsync(ended, marked);
            // Another coordinator sends the markers again.
            if (answer == ErrorCode.NotCoordinator || (answer == ErrorCode.None && unmarked.IsEmpty))
                return;
            backoff.OnFailure();
            await Task.Delay(backoff.Left, runtime.Time, _stop.Token);
        }
    }

    /// <summary>Null for a partition that was deleted with its topic.</summary>
    private NodeId? LeaderOf(TopicPartition partition) =>
        metadata().FindTopic(partition.Topic)?.Partitions.GetValueOrDefault(partition.Partition)?.Leader;

    /// <summary>Returns the partitions that need no more marker.</summary>
    private async Task<IReadOnlyList<TopicPartition>> SendToAsync(
        NodeId? leader,
        PendingMarkers ended,
        IReadOnlyList<TopicPartition> partitions
    )
    {
        if (leader is null)
            return partitions;
        if (leader == NodeId.None)
            return [];
        var results = leader == self ? await WriteHereAsync(ended, partitions) : await WriteThereAsync(leader.Value, ended, partitions);
        // With a newer epoch in its log, a partition has nothing left of this transaction.
        return
        [
            .. results.Where(result => result.Error is ErrorCode.None or ErrorCode.InvalidProducerEpoch).Select(result => result.Partition),
        ];
    }

    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> WriteHereAsync(
        PendingMarkers ended,
        IReadOnlyList<TopicPartition> partitions
    )
    {
        var marker = new TransactionMarker(
            ended.Producer.ProducerId,
            ended.Producer.ProducerEpoch,
            new EndTransactionMarker(ended.IsCommit, ended.CoordinatorEpoch),
            ended.HasOwnEpoch
        );
        var writing = partitions.Select(partition => (Partition: partition, Error: writer.WriteAsync(marker, partition))).ToList();
        var results = new List<(TopicPartition Partition, ErrorCode Error)>();
        foreach (var (partition, error) in writing)
            results.Add((partition, await error));
        return results;
    }

    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> WriteThereAsync(
        NodeId leader,
        PendingMarkers ended,
        IReadOnlyList<TopicPartition> partitions
    )
    {
        var request = new WriteTxnMarkersRequest
        {
            Markers =
            [
                new()
                {
                    ProducerId = ended.Producer.ProducerId,
                    ProducerEpoch = ended.Producer.ProducerEpoch,
                    TransactionResult = ended.IsCommit,
                    CoordinatorEpoch = ended.CoordinatorEpoch,
                    TransactionVersion = ended.HasOwnEpoch ? (sbyte)2 : (sbyte)0,
                    Topics =
                    [
                        .. partitions
                            .GroupBy(partition => partition.Topic, StringComparer.Ordinal)
                            .Select(topic => new WriteTxnMarkersRequest.WritableTxnMarkerTopic
                            {
                                Name = topic.Key,
                                PartitionIndexes = [.. topic.Select(partition => partition.Partition)],
                            }),
                    ],
                },
            ],
        };
        try
        {
            using var response = await brokers.SendAsync(leader, request, WriteTxnMarkersVersion, Timeout);
            return
            [
                .. from marker in response.Body.Markers
                from topic in marker.Topics
                from partition in topic.Partitions
                select (new TopicPartition(topic.Name, partition.PartitionIndex), partition.ErrorCode),
            ];
        }
        catch (IOException)
        {
            return [];
        }
    }

    public void Dispose() => _stop.Cancel();
}
