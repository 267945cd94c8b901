using System.Text.Json;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Cli.Tests.Support;
using LogCluster.Networking;
using LogCluster.Rules;

namespace LogCluster.Cli.Tests.Live;

public sealed class LagTests
{
    [Fact]
    public async Task Logctl_the_page_and_the_metric_agree_also_after_records_were_deleted()
    {
        var listener = $"127.0.0.1:{Ports.Free()}";
        await using var node = await BrokerProcess.StartAsync($"logcluster.http.listener={listener}", "offsets.topic.num.partitions=1");
        using var http = new HttpClient { BaseAddress = new Uri($"http://{listener}") };
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create orders --partitions 2")).Succeeded();
        for (var partition = 0; partition < 2; partition++)
            (await logctl.RunAsync($"produce orders -p {partition}", string.Join('\n', Enumerable.Range(0, 100)))).Succeeded();
        // The other partition has no commit.
        (await logctl.RunAsync("offsets commit billing --offset orders:0=10 --execute")).Succeeded();
        await AllSayAsync(90, apart: 100);
        (await logctl.RunAsync("topics trim orders --to 30 --execute")).Succeeded();
        await AllSayAsync(70, apart: 70);

        async Task AllSayAsync(long lag, long apart)
        {
            var total = (await logctl.RunAsync("offsets lag --total -o jsonl")).Succeeded().Objects.Single();
            Assert.Equal(lag, total.GetProperty("lag").GetInt64());
            Assert.Equal(apart, total.GetProperty("recordsWithoutCommit").GetInt64());
            using var page = JsonDocument.Parse(await http.GetStringAsync("/groups/billing/lag"));
            Assert.Equal(lag, page.RootElement.GetProperty("lag").GetInt64());
            Assert.Contains(
                $"logcluster_group_lag_records{{group=\"billing\"}} {lag}\n",
                await http.GetStringAsync("/metrics"),
                StringComparison.Ordinal
            );
        }
    }

    [Fact]
    public async Task The_lag_of_200_groups_costs_a_few_requests_for_each_broker()
    {
        await using var cluster = await BrokerCluster.StartAsync("offsets.topic.num.partitions=3");
        await CountRequestsAsync(cluster.Nodes[0].Bootstrap, brokerCount: 3);
    }

    /// <summary>Each group stands at another offset, and the records are a second apart.</summary>
    internal static async Task CountRequestsAsync(string bootstrap, int brokerCount)
    {
        const int Count = 200;
        (await new Logctl(bootstrap).RunAsync("topics create counted --partitions 3")).Succeeded();
        var network = new CountingNetwork();
        var address = new Uri($"kafka://{bootstrap}");
        using var admin = new AdminClient(
            new ClusterAccess(network, TimeProvider.System, "test", [new PeerAddress(address.Host, address.Port)], TimeSpan.FromMinutes(1))
        );
        var topic = (await admin.Cluster.DescribeAsync(["counted"])).Require("counted");
        using var producer = await RecordProducer.CreateAsync(admin.Cluster, topic, new());
        var startMs = DateTimeOffset.UtcNow.AddHours(-1).ToUnixTimeMilliseconds();
        for (var i = 0; i < Count * 3; i++)
            await producer.AppendAsync(i % 3, startMs + (i / 3 * 1000), null, [], []);
        await producer.FlushAsync();
        var names = Enumerable.Range(0, Count).Select(i => $"counted-{i}").ToList();
        for (var i = 0; i < Count; i++)
            await admin.Commits.CommitAsync(names[i], topic.Places.ToDictionary(place => place.Id, _ => (long)i));

        var before = network.RequestCount;
        var (groups, gaps) = await admin.Lag.ReportAsync([], CancellationToken.None);

        Assert.InRange(network.RequestCount - before, 1, 5 + (8 * brokerCount));
        Assert.Empty(gaps.SilentBrokers);
        var lags = groups.ToDictionary(group => group.Description.Group, group => group.Partitions, StringComparer.Ordinal);
        var oldestSeconds = lags[names[0]][0].LagSeconds!.Value;
        for (var i = 0; i < Count; i++)
        {
            Assert.Equal(3 * (Count - i), PartitionLag.TotalOf(lags[names[i]]));
            Assert.All(lags[names[i]], lag => Assert.Equal(oldestSeconds - i, lag.LagSeconds!.Value, tolerance: 0.001));
        }
    }
}
