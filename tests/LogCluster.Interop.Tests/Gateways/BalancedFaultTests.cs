using LogCluster.Interop.Groups;
using LogCluster.Interop.Nodes;
using LogCluster.Interop.Queues;
using LogCluster.Interop.Transactions;

namespace LogCluster.Interop.Gateways;

/// <summary>Repeats the tests in which nodes are killed under stock clients, with HAProxy as their one address.</summary>
[Trait("Category", "Long")]
public sealed class BalancedFaultTests
{
    [Fact]
    public async Task Transactional_copies_have_every_record_once()
    {
        await using var cluster = await BrokerCluster.StartBehindBalancerAsync(
            "offsets.topic.num.partitions=6",
            "transaction.state.log.num.partitions=6"
        );
        await using var pipelines = await Pipelines.StartAsync(cluster.Bootstrap);
        await cluster.RestartAsync(killed: true);
        await pipelines.CompleteAsync();
    }

    [Fact]
    public async Task Workers_drain_a_backlog()
    {
        await using var cluster = await BrokerCluster.StartBehindBalancerAsync();
        await ShareGroupTests.DrainWhileKilledAsync(cluster);
    }

    [KafkaToolsFact]
    public async Task A_group_migrates_between_the_protocols()
    {
        await using var cluster = await BrokerCluster.StartBehindBalancerAsync(ConsumerProtocolTests.Settings);
        await ConsumerProtocolTests.MigrateAsync(cluster);
    }

    [KafkaStreamsFact]
    public Task Streams_counts_exactly_once() => KafkaStreamsTests.CountAsync("streams", isBalanced: true);
}

[Trait("Category", "Long")]
public sealed class BalancedMixedGroupTests : MixedGroup
{
    private protected override async Task<IBrokers> StartAsync() =>
        await BrokerCluster.StartBehindBalancerAsync($"num.partitions={Partitions}");
}

[Trait("Category", "Long")]
public sealed class BalancedRollTests : RestartInTheMiddle
{
    protected override int Rounds => 1;

    private protected override async Task<IBrokers> StartAsync() => await BrokerCluster.StartBehindBalancerAsync();
}
