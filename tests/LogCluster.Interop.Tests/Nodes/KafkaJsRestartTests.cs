using System.Collections.Concurrent;
using System.Text;
using Confluent.Kafka;

namespace LogCluster.Interop.Nodes;

/// <summary>
/// kafkajs sends to the leaders of several partitions in each call, and may omit a moved partition when it retries. Former leaders must
/// forward its batches, so that every call that succeeds is stored completely.
/// </summary>
[Trait("Category", "Slow")]
public sealed class KafkaJsRestartTests
{
    private const string Topic = "spread";
    private const int PartitionCount = 3;
    private const int SendsPerStep = 200;

    [Fact]
    public async Task Every_successful_send_survives_a_rolling_restart_and_preferred_elections()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        await LogctlAsync($"topics create {Topic} --partitions {PartitionCount} --replicas 3");
        var sent = new ConcurrentQueue<string>();
        var script = Path.Combine(Repository.Clients, "kafkajs-spread.cjs");
        await using var producer = new MemberProcess(sent.Enqueue, "node", script, cluster.Bootstrap, Topic, $"{PartitionCount}");
        foreach (var node in cluster.Nodes)
        {
            await ProgressAsync();
            Assert.Equal(0, (await node.TerminateAsync()).ExitCode);
            await ProgressAsync();
            await node.StartAgainAsync();
            await BrokerCluster.InSyncAsync(node);
            await LogctlAsync("partitions elect-leader --all --execute");
        }

        await ProgressAsync();
        await producer.LeaveAsync();
        for (var partition = 0; partition < PartitionCount; partition++)
            Assert.Empty(sent.Except(Read(cluster.Bootstrap, partition)));

        Task LogctlAsync(string line) => QuorumText.Logctl(cluster, line.Split(' ')).OutputAsync();

        Task ProgressAsync()
        {
            var target = sent.Count + SendsPerStep;
            return Wait.UntilAsync(() => sent.Count >= target, () => $"kafkajs has stopped sending: {producer.Errors}");
        }
    }

    private static List<string> Read(string bootstrap, int partition)
    {
        using var consumer = StockClient.Consumer(bootstrap, Topic, reportsEnds: true);
        consumer.Assign(new TopicPartitionOffset(Topic, partition, Offset.Beginning));
        var values = new List<string>();
        while (consumer.Consume(Wait.DefaultTimeout) is { IsPartitionEOF: false } record)
            values.Add(Encoding.UTF8.GetString(record.Message.Value));
        return values;
    }
}
