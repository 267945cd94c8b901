using LogCluster.Core;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.TransactionRequests;
using static LogCluster.Broker.Tests.Transactions.TransactionCluster;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>
/// The leader of a partition asks the coordinator about the first batch of a transaction. Meanwhile something else happens.
/// </summary>
public sealed class FirstBatchTests : IDisposable
{
    /// <summary>Longer than any frame is on its way.</summary>
    private static readonly TimeSpan Arrival = TimeSpan.FromMilliseconds(60);

    private readonly TransactionCluster _cluster = new();

    private string CoordinatorName => ClusterNodes.NameOf(_cluster.Coordinator);

    private string LeaderName => ClusterNodes.NameOf(_cluster.Leader);

    public void Dispose() => _cluster.Dispose();

    /// <summary>In some rounds the question overtakes the response to the marker, in others it does not.</summary>
    [Fact]
    public void The_marker_of_the_last_transaction_arrives() =>
        _cluster.Run(async () =>
        {
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            using var leader = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            var producer = await coordinator.InitAsync(_cluster.Id);
            Assert.Equal(ErrorCode.None, await ProduceAsync(leader, isOld: false, producer, "first", sequence: 0));
            var links = _cluster.Nodes.World.Links;
            for (var round = 0; round < 10; round++)
            {
                links.Block(CoordinatorName, LeaderName);
                links.Block(LeaderName, CoordinatorName);
                producer = await EndAsync(coordinator, producer);
                var next = ProduceAsync(leader, isOld: false, producer, $"{round}", sequence: 0);
                await _cluster.Nodes.Delay(Arrival);
                links.Open(CoordinatorName, LeaderName);
                await _cluster.Nodes.Delay(Arrival);
                links.Open(LeaderName, CoordinatorName);
                Assert.Equal(ErrorCode.None, await next);
            }
        });

    /// <summary>
    /// A producer that lost its connection sends the first batch again and the second one over a new connection, while the old request is
    /// still at work.
    /// </summary>
    [Fact]
    public void The_second_batch_arrives_over_another_connection() =>
        _cluster.Run(async () =>
        {
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            using var old = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            using var current = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            var producer = await coordinator.InitAsync(_cluster.Id);
            _cluster.Nodes.World.Links.Block(LeaderName, CoordinatorName);
            var first = ProduceAsync(old, isOld: false, producer, "a", sequence: 0);
            await _cluster.Nodes.Delay(Arrival);
            var second = ProduceAsync(current, isOld: false, producer, "b", sequence: 1);
            await _cluster.Nodes.Delay(Arrival);
            _cluster.Nodes.World.Links.Open(LeaderName, CoordinatorName);
            Assert.Equal((ErrorCode.None, ErrorCode.None), (await first, await second));
        });

    /// <summary>The partition has no batch of the producer yet, and would take any sequence.</summary>
    [Fact]
    public void The_coordinator_dies_and_the_second_batch_must_not_take_the_place_of_the_first() =>
        _cluster.Run(async () =>
        {
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            using var leader = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            var producer = await coordinator.InitAsync(_cluster.Id);
            await coordinator.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion);
            _cluster.Nodes.Kill(_cluster.Coordinator);
            Assert.Equal(ErrorCode.NotEnoughReplicas, await ProduceAsync(leader, isOld: true, producer, "a", sequence: 0));
            using var next = await _cluster.Nodes.ConnectAsync(_cluster.GroupNode);
            await _cluster.UntilAsync(next, "Ongoing");
            Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, await ProduceAsync(leader, isOld: true, producer, "b", sequence: 1));
            Assert.Equal(ErrorCode.None, await ProduceAsync(leader, isOld: true, producer, "a", sequence: 0));
            Assert.Equal(ErrorCode.None, await ProduceAsync(leader, isOld: true, producer, "b", sequence: 1));
        });

    /// <summary>The client splits such a batch.</summary>
    [Fact]
    public void The_first_batch_is_too_large_and_the_second_must_not_take_its_place() =>
        _cluster.Run(async () =>
        {
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            using var leader = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            var producer = await coordinator.InitAsync(_cluster.Id);
            await coordinator.CallAsync(Add(producer, AddVersion, "t", 0), AddVersion);
            Assert.Equal(
                ErrorCode.MessageTooLarge,
                await ProduceAsync(leader, isOld: true, producer, new string('a', 2 << 20), sequence: 0)
            );
            Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, await ProduceAsync(leader, isOld: true, producer, "b", sequence: 1));
            Assert.Equal(ErrorCode.None, await ProduceAsync(leader, isOld: true, producer, "a", sequence: 0));
        });
}
