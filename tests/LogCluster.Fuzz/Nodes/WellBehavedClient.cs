using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Fuzz.Nodes;

/// <summary>
/// A well-behaved client that the nodes must serve, whatever other clients send. It writes a record, commits an offset, and writes another
/// record in a transaction.
/// </summary>
internal sealed class WellBehavedClient(INetwork network, PeerAddress node)
{
    private const string Topic = "polite";

    private static readonly TimeSpan OutageMax = TimeSpan.FromSeconds(30);

    private long _written;
    private Uuid _topicId;

    /// <summary>Null on success, otherwise what failed. Retries for a while, like any client.</summary>
    public async Task<string?> TryAsync()
    {
        string? fault = null;
        await Wait.IsReachedAsync(
            async () =>
            {
                fault = await TryOnceAsync();
                return fault is null;
            },
            OutageMax
        );
        return fault;
    }

    private async Task<string?> TryOnceAsync()
    {
        try
        {
            using var client = await BrokerClient.ConnectAsync(network, node, "polite", TimeProvider.System, OutageMax);
            var metadata = await AskAsync(
                client,
                new MetadataRequest { Topics = [new() { Name = Topic }], AllowAutoTopicCreation = true },
                12
            );
            if (metadata.Topics[0].ErrorCode != ErrorCode.None)
                return $"Metadata: {metadata.Topics[0].ErrorCode}";
            var leader = metadata.Brokers.Find(broker => broker.NodeId == metadata.Topics[0].Partitions[0].LeaderId);
            if (leader is null)
                return "Metadata: no leader";
            // The fuzzer may have deleted the topic by its id.
            if (_topicId != metadata.Topics[0].TopicId)
                (_topicId, _written) = (metadata.Topics[0].TopicId, 0);
            using var partition = await BrokerClient.ConnectAsync(
                network,
                new PeerAddress(leader.Host, leader.Port),
                "polite",
                TimeProvider.System,
                OutageMax
            );
            var produced = (await AskAsync(partition, Produce(), 12)).Responses[0].PartitionResponses[0];
            if (produced.ErrorCode != ErrorCode.None)
                return $"Produce: {produced.ErrorCode}";
            if (produced.BaseOffset < _written)
                return $"Produce: offset {produced.BaseOffset} after {_written}";
            _written = produced.BaseOffset + 1;
            var coordinator = (await AskAsync(client, new FindCoordinatorRequest { CoordinatorKeys = [Topic] }, 6)).Coordinators[0];
            if (coordinator.ErrorCode != ErrorCode.None)
                return $"FindCoordinator: {coordinator.ErrorCode}";
            using var group = await BrokerClient.ConnectAsync(
                network,
                new PeerAddress(coordinator.Host, coordinator.Port),
                "polite",
                TimeProvider.System,
                OutageMax
            );
            var committed = (await AskAsync(group, Commit(_written), 9)).Topics[0].Partitions[0].ErrorCode;
            return committed == ErrorCode.None ? await TryTransactionAsync(client, partition) : $"OffsetCommit: {committed}";
        }
        catch (IOException e)
        {
            return e.Message;
        }
    }

    private async Task<string?> TryTransactionAsync(BrokerClient any, BrokerClient partition)
    {
        var found = (await AskAsync(any, new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = [Topic] }, 6)).Coordinators[0];
        if (found.ErrorCode != ErrorCode.None)
            return $"FindCoordinator of transactions: {found.ErrorCode}";
        using var coordinator = await BrokerClient.ConnectAsync(
            network,
            new PeerAddress(found.Host, found.Port),
            "polite",
            TimeProvider.System,
            OutageMax
        );
        var begun = await AskAsync(coordinator, new InitProducerIdRequest { TransactionalId = Topic, TransactionTimeoutMs = 60_000 }, 5);
        if (begun.ErrorCode != ErrorCode.None)
            return $"InitProducerId: {begun.ErrorCode}";
        var request = Produce();
        request.TransactionalId = Topic;
        request.TopicData[0].PartitionData[0].Records = new RecordData(
            new TransactionalSender(Topic, begun.ProducerId, begun.ProducerEpoch).Batch(sequence: 0)
        );
        var produced = (await AskAsync(partition, request, 12)).Responses[0].PartitionResponses[0].ErrorCode;
        if (produced != ErrorCode.None)
            return $"Produce in a transaction: {produced}";
        var ended = await AskAsync(
            coordinator,
            new EndTxnRequest
            {
                TransactionalId = Topic,
                ProducerId = begun.ProducerId,
                ProducerEpoch = begun.ProducerEpoch,
                Committed = true,
            },
            5
        );
        return ended.ErrorCode == ErrorCode.None ? null : $"EndTxn: {ended.ErrorCode}";
    }

    private static async Task<TResponse> AskAsync<TRequest, TResponse>(
        BrokerClient client,
        IRequest<TRequest, TResponse> request,
        short version
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var response = await client.SendAsync(request, version, OutageMax);
        return response.Body;
    }

    private static ProduceRequest Produce() =>
        new()
        {
            Acks = -1,
            TimeoutMs = 10_000,
            TopicData =
            [
                new()
                {
                    Name = Topic,
                    PartitionData = [new() { Records = new RecordData(BoundaryValues.Records(new Random(1), isOdd: false)) }],
                },
            ],
        };

    private static OffsetCommitRequest Commit(long offset) =>
        new()
        {
            GroupId = Topic,
            GenerationIdOrMemberEpoch = -1,
            Topics = [new() { Name = Topic, Partitions = [new() { CommittedOffset = offset }] }],
        };
}
