namespace LogCluster.Interop.Transactions;

/// <summary>Applications read a topic, and write copies and their offsets in transactions.</summary>
public sealed class PipelineTests
{
    [Fact]
    public async Task Copies_have_every_record_once_while_nodes_are_killed()
    {
        await using var cluster = await BrokerCluster.StartAsync(
            "offsets.topic.num.partitions=6",
            "transaction.state.log.num.partitions=6"
        );
        await using var pipelines = await Pipelines.StartAsync(cluster.Bootstrap);
        await cluster.RestartAsync(killed: true);
        await pipelines.CompleteAsync();
    }

    [Fact]
    public async Task A_transactional_producer_sees_no_error_in_a_rolling_restart()
    {
        await using var cluster = await BrokerCluster.StartAsync("transaction.state.log.num.partitions=6");
        await using var producer = await StrictProducer.StartAsync(cluster.Bootstrap);
        await producer.NextCommitAsync();
        await cluster.RestartAsync(killed: false);
        await producer.NextCommitAsync();
        await producer.CompleteAsync();
    }
}
