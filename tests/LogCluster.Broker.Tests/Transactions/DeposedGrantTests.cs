using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>
/// A group coordinator with stale metadata asks a deposed transaction coordinator whether to flush (decision 0015). The producer uses one
/// epoch for all transactions, so that coordinator attributes the offsets to the last transaction that it knows.
/// </summary>
public sealed class DeposedGrantTests : IDisposable
{
    private const short OldVersion = 3;
    private const int Controller = 1;

    private readonly TestCluster _nodes = new(
        ["controller", "broker", "broker"],
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "2"),
        ("transaction.state.log.min.isr", "1"),
        ("offsets.topic.replication.factor", "1"),
        ("offsets.topic.num.partitions", "1")
    );

    private TransactionalProducer _producer;

    public void Dispose() => _nodes.Dispose();

    [Fact]
    public void The_offsets_of_the_next_transaction_commit_with_its_durable_output() =>
        _nodes.Run(async () =>
        {
            using var any = await _nodes.ConnectAsync(2);
            await any.FindTransactionsAsync("app");
            await any.FindCoordinatorAsync("g");
            var former = (await _nodes.DescribeAsync(2, "__transaction_state", 0)).LeaderId;
            var successor = 5 - former;
            using var stale = await _nodes.ConnectAsync(former);
            using var current = await _nodes.ConnectAsync(successor);
            await current.CreateTopicAsync("t");
            await current.CreateTopicAsync("durable", 1, ("flush.policy", "group"));
            await current.MoveAsync("__consumer_offsets", former);
            await current.MoveAsync("durable", successor);
            await _nodes.Delay(TimeSpan.FromSeconds(5));
            _producer = await stale.InitAsync("app");
            await SendOffsetAsync(stale, stale, 1);
            await EndAsync(stale);
            await SendOffsetAsync(stale, stale, 2);

            _nodes.World.Links.Block(ClusterNodes.NameOf(Controller), ClusterNodes.NameOf(former));
            await current.MoveAsync("__transaction_state", successor);
            await EndAsync(current);
            await RetryAsync(async () =>
                (await current.CallAsync(Add(_producer, OldVersion, "durable", 0), OldVersion))
                    .ResultsByTopicV3AndBelow[0]
                    .ResultsByPartition[0]
                    .PartitionErrorCode
            );
            await RetryAsync(async () => (await current.CallAsync(Produce(11, _producer, "durable", Uuid.Zero, "x"), 11)).Only().ErrorCode);
            var sending = SendOffsetAsync(current, stale, 3);
            await _nodes.Delay(TimeSpan.FromMilliseconds(200));
            _nodes.World.Links.OpenAll();
            await sending;
            await EndAsync(current);
            await _nodes.Delay(TimeSpan.FromSeconds(20));

            Assert.Single(await current.ReadCommittedAsync("durable"));
            Assert.Equal(["t-0=3"], await stale.CommittedAsync("g"));
        });

    private async Task SendOffsetAsync(TestConnection transactions, TestConnection groups, long offset)
    {
        var add = new AddOffsetsToTxnRequest
        {
            TransactionalId = _producer.TransactionalId,
            ProducerId = _producer.ProducerId,
            ProducerEpoch = _producer.ProducerEpoch,
            GroupId = "g",
        };
        await RetryAsync(async () => (await transactions.CallAsync(add, OldVersion)).ErrorCode);
        await RetryAsync(async () =>
            (await groups.CallAsync(Commit(_producer, "g", "t", offset), OldVersion)).Topics[0].Partitions[0].ErrorCode
        );
    }

    private Task EndAsync(TestConnection coordinator) =>
        RetryAsync(async () => (await coordinator.CallAsync(End(_producer), OldVersion)).ErrorCode);

    private async Task RetryAsync(Func<Task<ErrorCode>> send)
    {
        ErrorCode error;
        while (
            (error = await send()) is ErrorCode.CoordinatorLoadInProgress or ErrorCode.NotCoordinator or ErrorCode.ConcurrentTransactions
        )
            await _nodes.Delay(TimeSpan.FromMilliseconds(20));
        Assert.Equal(ErrorCode.None, error);
    }
}
