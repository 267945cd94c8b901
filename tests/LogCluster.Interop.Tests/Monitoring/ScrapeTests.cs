using System.Diagnostics;
using Confluent.Kafka.Admin;
using Xunit.Abstractions;

namespace LogCluster.Interop.Monitoring;

/// <summary>
/// The cost of a scrape when every topic has series of its own. The test prints its size and its CPU time. Creating the topics may
/// take minutes.
/// </summary>
[Trait("Category", "Long")]
[Trait("Category", "Timing")]
public sealed class ScrapeTests(ITestOutputHelper output)
{
    private const int Topics = 5_000;
    private const int TopicsPerRequest = 500;
    private const int Scrapes = 10;

    [Fact]
    public async Task A_scrape_with_ten_thousand_partitions_takes_less_than_100_ms_and_5_MB()
    {
        var port = Ports.Free();
        await using var broker = await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{port}",
            $"logcluster.metrics.topics.max={Topics}"
        );
        using var admin = StockClient.Admin(broker.Bootstrap);
        foreach (var some in Enumerable.Range(0, Topics).Chunk(TopicsPerRequest))
            await admin.CreateTopicsAsync(
                some.Select(index => new TopicSpecification
                {
                    Name = $"topic-{index}",
                    NumPartitions = 2,
                    ReplicationFactor = 1,
                })
            );

        using var http = new HttpClient();
        using var node = Process.GetProcessById(broker.ProcessId);
        var before = node.TotalProcessorTime;
        var text = "";
        for (var i = 0; i < Scrapes; i++)
            text = await http.GetStringAsync($"http://127.0.0.1:{port}/metrics");
        node.Refresh();
        // CPU time, because other work on the machine does not count.
        var took = (node.TotalProcessorTime - before) / Scrapes;

        output.WriteLine($"{text.Length / 1e6:F1} MB, {took.TotalMilliseconds:F0} ms of CPU");
        Assert.Contains($"topic=\"topic-{Topics - 1}\"", text, StringComparison.Ordinal);
        Assert.Contains($"logcluster_partitions {2 * Topics}\n", text, StringComparison.Ordinal);
        Assert.InRange(text.Length, 1, 5_000_000);
        Assert.InRange(took.TotalMilliseconds, 0, 100);
    }
}
