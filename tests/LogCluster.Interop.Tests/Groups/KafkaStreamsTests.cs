using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Groups;

/// <summary>
/// Kafka Streams with a repartition topic, a state store and standby tasks, while an instance and the node are killed, and during a hold.
/// </summary>
[Trait("Category", "Long")]
public sealed class KafkaStreamsTests
{
    [KafkaStreamsFact]
    public Task A_streams_group_counts_exactly_once() => CountAsync("streams");

    [KafkaStreamsFact]
    public Task A_classic_group_counts_exactly_once() => CountAsync("classic");

    [KafkaStreamsFact]
    public async Task An_instance_survives_a_commit_after_its_transaction_timeout()
    {
        await using var node = await BrokerProcess.StartAsync("transaction.abort.timed.out.transaction.cleanup.interval.ms=200");
        await using var application = new WordCount(node.Bootstrap, "classic", "stall.ms=12000");
        await application.PrepareAsync();
        application.Start(1);
        await application.RunUntilAsync(WordCount.Alone);
        await application.CompleteAsync();
    }

    internal static async Task CountAsync(string protocol, bool isBalanced = false)
    {
        string[] settings =
        [
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
            "group.streams.min.heartbeat.interval.ms=500",
            "group.streams.heartbeat.interval.ms=500",
            "group.streams.min.session.timeout.ms=10000",
            "group.streams.session.timeout.ms=10000",
        ];
        await using IBrokers node = isBalanced
            ? await BrokerCluster.StartBehindBalancerAsync(settings)
            : await BrokerProcess.StartAsync(settings);
        await using var application = new WordCount(node.Bootstrap, protocol);
        await application.PrepareAsync();
        application.Start(1);
        application.Start(2);
        await application.RunUntilAsync(WordCount.Shared);
        await application.KillAsync(1);
        await application.RunUntilAsync(WordCount.Alone);
        await node.RestartAsync(killed: true);
        application.Start(1);
        await application.RunUntilAsync(WordCount.Shared);
        await QuorumText.Logctl(node.Bootstrap, "groups", "pause", "word-count").RunAsync();
        await application.WaitWithoutTasksAsync();
        await QuorumText.Logctl(node.Bootstrap, "groups", "resume", "word-count").RunAsync();
        await application.RunUntilAsync(WordCount.Shared);
        await application.CompleteAsync();
    }
}
