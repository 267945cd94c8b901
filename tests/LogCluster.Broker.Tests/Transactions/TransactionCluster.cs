using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>
/// A transactional id, the topic <c>t</c> and a group on three nodes: the coordinator of the transactions, the leader of the topic, and the
/// coordinator of the group. The last one also has the other replica of the topic and of the transactions.
/// </summary>
internal sealed class TransactionCluster : IDisposable
{
    private const int Partitions = 3;

    public TestCluster Nodes { get; } =
        TestCluster.Combined(
            3,
            ("transaction.state.log.num.partitions", $"{Partitions}"),
            ("transaction.state.log.replication.factor", "2"),
            ("transaction.state.log.min.isr", "1"),
            ("offsets.topic.num.partitions", $"{Partitions}")
        );

    public string Id { get; private set; } = "";

    public string Group { get; private set; } = "";

    public int Coordinator { get; private set; }

    public int GroupNode { get; private set; }

    public int Leader { get; private set; }

    /// <summary>Runs a scenario once everything is in its place.</summary>
    public void Run(Func<Task> scenario) =>
        Nodes.Run(async () =>
        {
            await PlaceAsync();
            await scenario();
        });

    private async Task PlaceAsync()
    {
        using var any = await Nodes.ConnectAsync(1);
        await any.FindTransactionsAsync("any");
        await any.FindCoordinatorAsync("any");
        (Id, var placed) = await FindKeyAsync("__transaction_state", _ => true);
        Coordinator = placed.LeaderId;
        GroupNode = placed.ReplicaNodes.Single(node => node != Coordinator);
        (Group, _) = await FindKeyAsync("__consumer_offsets", node => node == GroupNode);
        Leader = 6 - Coordinator - GroupNode;
        var request = CreateTopic("t");
        request.Topics[0].Assignments = [new() { PartitionIndex = 0, BrokerIds = [Leader, GroupNode] }];
        (request.Topics[0].NumPartitions, request.Topics[0].ReplicationFactor) = (-1, -1);
        Assert.Equal(ErrorCode.None, (await any.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
        for (var id = 1; id <= 3; id++)
            await Nodes.UntilInSyncAsync(id, "t", 2);
    }

    private async Task<(string Key, MetadataResponse.MetadataResponsePartition Placed)> FindKeyAsync(string topic, Predicate<int> isWanted)
    {
        for (var i = 0; ; i++)
        {
            var placed = await Nodes.DescribeAsync(1, topic, KeyPartitioner.PartitionOf($"key-{i}", Partitions));
            if (isWanted(placed.LeaderId))
                return ($"key-{i}", placed);
        }
    }

    /// <summary>Writes a record and an offset in a transaction, which stays open.</summary>
    public async Task<TransactionalProducer> BeginAsync(
        TestConnection coordinator,
        bool isOld,
        string value,
        long offset,
        TransactionalProducer producer,
        int sequence
    )
    {
        using var leader = await Nodes.ConnectAsync(Leader);
        using var group = await Nodes.ConnectAsync(GroupNode);
        if (isOld)
        {
            await coordinator.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion);
            var add = new AddOffsetsToTxnRequest
            {
                TransactionalId = Id,
                ProducerId = producer.ProducerId,
                ProducerEpoch = producer.ProducerEpoch,
                GroupId = Group,
            };
            Assert.Equal(ErrorCode.None, (await coordinator.CallAsync(add, version: 4)).ErrorCode);
        }

        Assert.Equal(ErrorCode.None, await ProduceAsync(leader, isOld, producer, value, sequence));
        Assert.Equal(
            ErrorCode.None,
            (await group.CallAsync(Commit(producer, Group, "t", offset), isOld ? (short)4 : (short)5)).Topics[0].Partitions[0].ErrorCode
        );
        return producer;
    }

    public static async Task<ErrorCode> ProduceAsync(
        TestConnection leader,
        bool isOld,
        TransactionalProducer producer,
        string value,
        int sequence
    )
    {
        var version = isOld ? (short)11 : (short)12;
        return (await leader.CallAsync(Produce(version, producer, "t", Uuid.Zero, value, sequence), version)).Only().ErrorCode;
    }

    /// <summary>Commits, and returns the producer with the epoch of its next transaction.</summary>
    public static async Task<TransactionalProducer> EndAsync(TestConnection coordinator, TransactionalProducer producer)
    {
        while (true)
        {
            var ended = await coordinator.CallAsync(End(producer), EndVersion);
            if (ended.ErrorCode == ErrorCode.None)
                return producer with { ProducerEpoch = ended.ProducerEpoch };
            Assert.True(
                ended.ErrorCode is ErrorCode.CoordinatorNotAvailable or ErrorCode.CoordinatorLoadInProgress or ErrorCode.NotCoordinator,
                $"{ended.ErrorCode}"
            );
        }
    }

    public async Task UntilAsync(TestConnection coordinator, string state)
    {
        while (await coordinator.StateAsync(Id) != state)
            await Nodes.Delay(TimeSpan.FromMilliseconds(10));
    }

    public void Dispose() => Nodes.Dispose();
}
