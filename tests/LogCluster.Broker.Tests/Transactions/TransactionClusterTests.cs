using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.TransactionRequests;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>Transactions end the same way everywhere, also when a node dies.</summary>
public sealed class TransactionClusterTests : IDisposable
{
    private readonly TransactionCluster _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Records_and_offsets_are_committed_or_aborted_together(bool isOld) =>
        _cluster.Run(async () =>
        {
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            var producer = await coordinator.InitAsync(_cluster.Id);
            for (var round = 0; round < 4; round++)
            {
                var isCommit = round % 2 == 0;
                await _cluster.BeginAsync(coordinator, isOld, $"{round}", 100 + round, producer, sequence: isOld ? round : 0);
                var ended = await coordinator.CallAsync(End(producer, isCommit), isOld ? (short)4 : EndVersion);
                Assert.Equal(ErrorCode.None, ended.ErrorCode);
                if (!isOld)
                    producer = producer with { ProducerEpoch = ended.ProducerEpoch };
            }

            await _cluster.UntilAsync(coordinator, "CompleteAbort");
            using var leader = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            using var group = await _cluster.Nodes.ConnectAsync(_cluster.GroupNode);
            Assert.Equal(["0", "2"], await leader.ReadCommittedAsync("t"));
            Assert.Equal(["t-0=102"], await group.CommittedAsync(_cluster.Group));
            Assert.Empty(_cluster.Nodes.Failures);
        });

    /// <summary>A client learns the level of the feature late or never, so only the version of its request counts.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Open_transactions_commit_while_the_transaction_version_changes(bool isOld) =>
        _cluster.Run(async () =>
        {
            const sbyte Upgrade = 1,
                SafeDowngrade = 2;
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            var producer = await coordinator.InitAsync(_cluster.Id);
            for (short level = 0; level <= 2; level++)
            {
                await _cluster.BeginAsync(coordinator, isOld, $"{level}", level, producer, sequence: isOld ? level : 0);
                var update = new UpdateFeaturesRequest.FeatureUpdateKey
                {
                    Feature = "transaction.version",
                    MaxVersionLevel = level,
                    UpgradeType = level == 0 ? SafeDowngrade : Upgrade,
                };
                Assert.Equal(
                    ErrorCode.None,
                    (await coordinator.CallAsync(new UpdateFeaturesRequest { FeatureUpdates = [update] }, version: 2)).ErrorCode
                );
                await _cluster.Nodes.Delay(TimeSpan.FromSeconds(1));
                var ended = await coordinator.CallAsync(End(producer), isOld ? (short)4 : EndVersion);
                Assert.Equal(ErrorCode.None, ended.ErrorCode);
                // The response may get lost, and the producer retries.
                var repeated = await coordinator.CallAsync(End(producer), isOld ? (short)4 : EndVersion);
                Assert.Equal((ErrorCode.None, ended.ProducerEpoch), (repeated.ErrorCode, repeated.ProducerEpoch));
                if (!isOld)
                    producer = producer with { ProducerEpoch = ended.ProducerEpoch };
            }

            await _cluster.UntilAsync(coordinator, "CompleteCommit");
            using var leader = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            using var group = await _cluster.Nodes.ConnectAsync(_cluster.GroupNode);
            Assert.Equal(["0", "1", "2"], await leader.ReadCommittedAsync("t"));
            Assert.Equal(["t-0=2"], await group.CommittedAsync(_cluster.Group));
        });

    [Fact]
    public void A_commit_reaches_partitions_whose_leader_died() =>
        _cluster.Run(async () =>
        {
            using var coordinator = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            var producer = await _cluster.BeginAsync(
                coordinator,
                isOld: false,
                "a",
                5,
                await coordinator.InitAsync(_cluster.Id),
                sequence: 0
            );
            _cluster.Nodes.Kill(_cluster.Leader);
            await TransactionCluster.EndAsync(coordinator, producer);
            await _cluster.UntilAsync(coordinator, "CompleteCommit");
            using var next = await _cluster.Nodes.ConnectAsync(_cluster.GroupNode);
            Assert.Equal(["a"], await next.ReadCommittedAsync("t"));
            Assert.Equal(["t-0=5"], await next.CommittedAsync(_cluster.Group));
        });

    /// <summary>
    /// The coordinator dies before the outcome is decided, after it but before the topic has its marker, or before it knows that every
    /// partition has one.
    /// </summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void The_next_coordinator_completes_a_transaction(bool isDecided, bool isMarked) =>
        _cluster.Run(async () =>
        {
            using var old = await _cluster.Nodes.ConnectAsync(_cluster.Coordinator);
            using var leader = await _cluster.Nodes.ConnectAsync(_cluster.Leader);
            var producer = await TransactionCluster.EndAsync(
                old,
                await _cluster.BeginAsync(old, isOld: false, "first", 4, await old.InitAsync(_cluster.Id), sequence: 0)
            );
            await _cluster.UntilAsync(old, "CompleteCommit");
            await _cluster.BeginAsync(old, isOld: false, "a", 5, producer, sequence: 0);
            if (isDecided)
            {
                // Holds back either the marker, or the response to it.
                var (from, to) = isMarked ? (_cluster.Leader, _cluster.Coordinator) : (_cluster.Coordinator, _cluster.Leader);
                _cluster.Nodes.World.Links.Block(ClusterNodes.NameOf(from), ClusterNodes.NameOf(to));
                producer = await TransactionCluster.EndAsync(old, producer);
                while (isMarked && (await leader.ReadCommittedAsync("t")).Length == 1)
                    await _cluster.Nodes.Delay(TimeSpan.FromMilliseconds(10));
            }

            Assert.Equal(isDecided ? "PrepareCommit" : "Ongoing", await old.StateAsync(_cluster.Id));
            Assert.Equal(isMarked ? ["first", "a"] : ["first"], await leader.ReadCommittedAsync("t"));
            _cluster.Nodes.Kill(_cluster.Coordinator);

            using var next = await _cluster.Nodes.ConnectAsync(_cluster.GroupNode);
            if (!isDecided)
                producer = await TransactionCluster.EndAsync(next, producer);
            await _cluster.UntilAsync(next, "CompleteCommit");
            Assert.Equal(["first", "a"], await leader.ReadCommittedAsync("t"));
            Assert.Equal(["t-0=5"], await next.CommittedAsync(_cluster.Group));
            // The leader of the partition may learn of the new coordinator later than the client.
            await _cluster.Nodes.Delay(TimeSpan.FromSeconds(1));
            await TransactionCluster.EndAsync(next, await _cluster.BeginAsync(next, isOld: false, "b", 6, producer, sequence: 0));
            await _cluster.UntilAsync(next, "CompleteCommit");
            Assert.Equal(["first", "a", "b"], await leader.ReadCommittedAsync("t"));
            Assert.Equal(["t-0=6"], await next.CommittedAsync(_cluster.Group));
        });
}
