using LogCluster.Broker.Tests.Support;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>Unflushed transactional offsets (decision 0015), with the two coordinators on different nodes.</summary>
public sealed class UnflushedOffsetsClusterTests : IDisposable
{
    private readonly TransactionCluster _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void No_replica_flushes_until_the_transaction_depends_on_a_durable_topic() =>
        RunUnflushed(
            async (coordinator, producer) =>
            {
                var flushed = new List<(int Node, string Path)>();
                foreach (var id in (int[])[1, 2, 3])
                    _cluster.Nodes.Machine(id).Disk.Faults.Flushing = path => flushed.Add((id, path));
                producer = await CommitAsync(coordinator, producer);
                await _cluster.BeginAsync(coordinator, isOld: false, "x", offset: 2, producer, sequence: 0);
                Assert.Empty(FlushersOf("__consumer_offsets").Concat(FlushersOf("__transaction_state")));

                await AddDurableAsync(coordinator, producer);
                await TransactionCluster.EndAsync(coordinator, producer);

                Assert.Equal([1, 2, 3], FlushersOf("__consumer_offsets"));

                IEnumerable<int> FlushersOf(string topic) =>
                    flushed
                        .Where(flush =>
                            flush.Path.Contains(topic, StringComparison.Ordinal) && flush.Path.EndsWith(".log", StringComparison.Ordinal)
                        )
                        .Select(flush => flush.Node)
                        .Distinct()
                        .Order();
            }
        );

    [Fact]
    public void The_first_durable_commit_is_aborted_if_the_group_coordinator_may_have_lost_its_offsets() =>
        RunUnflushed(
            async (coordinator, producer) =>
            {
                await _cluster.BeginAsync(coordinator, isOld: false, "x", offset: 2, producer, sequence: 0);
                await _cluster.Nodes.End(_cluster.GroupNode);
                await _cluster.Nodes.Begin(_cluster.GroupNode);
                await _cluster.Nodes.Delay(TimeSpan.FromSeconds(5));
                await AddDurableAsync(coordinator, producer);

                Assert.Equal(ErrorCode.ProducerFenced, (await coordinator.CallAsync(End(producer), EndVersion)).ErrorCode);
                await _cluster.UntilAsync(coordinator, "CompleteAbort");
                Assert.Contains(_cluster.Nodes.Log, entry => entry.EventId == EventIds.TransactionOffsetsUnconfirmed);
            }
        );

    /// <summary>Its successor may have begun the transaction, whose offsets would then be discarded.</summary>
    [Fact]
    public void A_coordinator_that_is_cut_off_does_not_declare_a_transaction_lost() =>
        RunUnflushed(
            async (coordinator, _) =>
            {
                Assert.Equal(ErrorCode.TransactionalIdNotFound, await CheckAsync());
                foreach (var other in new[] { _cluster.GroupNode, _cluster.Leader })
                {
                    _cluster.Nodes.World.Links.Block(ClusterNodes.NameOf(_cluster.Coordinator), ClusterNodes.NameOf(other));
                    _cluster.Nodes.World.Links.Block(ClusterNodes.NameOf(other), ClusterNodes.NameOf(_cluster.Coordinator));
                }

                Assert.Equal(ErrorCode.CoordinatorNotAvailable, await CheckAsync());

                async Task<ErrorCode> CheckAsync()
                {
                    var request = RpcCalls.CheckTransaction.WriteRequest(new() { TransactionalId = _cluster.Id, StartTimeMs = 1 });
                    return RpcCalls.CheckTransaction.ReadResponse(await coordinator.CallAsync(request, version: 0)).Code;
                }
            }
        );

    private static async Task AddDurableAsync(TestConnection coordinator, TransactionalProducer producer)
    {
        var added = await coordinator.CallAsync(Add(producer, AddVersion, "durable", 0), AddVersion);
        Assert.Equal(ErrorCode.None, added.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode);
    }

    /// <summary>Runs a scenario with a producer whose next transaction is unflushed.</summary>
    private void RunUnflushed(Func<TestConnection, TransactionalProducer, Task> scenario) =>
        _cluster.Run(async () =>
        {
            await _cluster.Nodes.CreateReplicatedAsync("durable", 1, ("flush.policy", "group"));
            await _cluster.Nodes.Delay(TimeSpan.FromSeconds(2));
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            await scenario(coordinator, await CommitAsync(coordinator, await coordinator.InitAsync(_cluster.Id)));
        });

    private async Task<TransactionalProducer> CommitAsync(TestConnection coordinator, TransactionalProducer producer)
    {
        await _cluster.BeginAsync(coordinator, isOld: false, "x", offset: 1, producer, sequence: 0);
        var next = await TransactionCluster.EndAsync(coordinator, producer);
        await _cluster.UntilAsync(coordinator, "CompleteCommit");
        return next;
    }
}
