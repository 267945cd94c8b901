using System.Collections.Concurrent;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Queues;

/// <summary>Stock share consumers and Kafka's tools on nodes with default settings.</summary>
public sealed class ShareGroupTests
{
    [Fact]
    public async Task Workers_of_librdkafka_drain_a_backlog_while_each_node_is_killed()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        await DrainWhileKilledAsync(cluster);
    }

    internal static async Task DrainWhileKilledAsync(BrokerCluster cluster)
    {
        await using var queue = await QueueApplication.StartAsync(cluster.Bootstrap, hasDeadLetters: true);
        var values = Enumerable.Range(0, 90_000).Select(number => $"{number}".PadLeft(300)).ToList();
        using var producer = StockClient.Producer(cluster.Bootstrap, idempotent: true);
        foreach (var (node, part) in cluster.Nodes.Zip(values.Chunk(values.Count / 3)))
        {
            await Task.WhenAll(part.Select(value => producer.ProduceAsync(QueueApplication.Topic, new() { Value = value })));
            await node.RestartAsync(killed: true);
            await BrokerCluster.InSyncAsync(node);
        }

        var letters = await queue.DrainAsync(cluster.Bootstrap, values, 2 * Wait.DefaultTimeout);
        Assert.Empty(QueueApplication.Violations(values, queue.Seen, letters, isOrdered: false).Select(text => text.Trim()).Take(5));
    }

    [KafkaStreamsFact]
    public async Task The_Java_worker_of_the_page_runs_and_Kafkas_tool_describes_it()
    {
        await using var node = await BrokerProcess.StartAsync();
        foreach (
            var line in File.ReadLines(Path.Combine(Repository.Root, "docs/develop/queues.md"))
                .Where(line => line.Split(' ') is ["$", "logctl", "topics" or "config", ..])
        )
            await QuorumText.Logctl(node.Bootstrap, line.Split(' ')[2..]).RunAsync();
        using var producer = StockClient.Producer(node.Bootstrap);
        foreach (var job in new[] { "busy", "poison", "fine" })
            await producer.ProduceAsync("jobs", new() { Value = job });
        var (java, arguments) = KafkaTools.Class(
            Path.Combine(Repository.Root, "docs/examples/Worker.java"),
            $"bootstrap.servers={node.Bootstrap}"
        );
        var printed = new ConcurrentQueue<string>();
        await using var worker = new MemberProcess(printed.Enqueue, java, arguments);

        // The backoffs take 15 seconds.
        await Wait.UntilAsync(() => printed.Count >= 7, () => string.Join('\n', printed), timeout: Wait.LongTimeout);
        Assert.Equal(["poison", "busy"], await Task.Run(() => StockClient.Values(node.Bootstrap, "dlq.jobs.workers.auto", 2)));
        Assert.Equal(
            [
                "busy, attempt 1",
                "poison, attempt 1",
                "fine, attempt 1",
                .. Enumerable.Range(2, 4).Select(attempt => $"busy, attempt {attempt}"),
            ],
            printed.ToArray()
        );
        Assert.Matches(
            @"workers\s+jobs\s+0\s+3\s+0",
            await KafkaTools.Run("share-groups", "--bootstrap-server", node.Bootstrap, "--describe", "--group", "workers").OutputAsync()
        );
    }
}
