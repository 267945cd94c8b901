using LogCluster.Cli.Tests.Support;
using LogCluster.Harness.Clients;

namespace LogCluster.Cli.Tests.Live;

/// <summary><c>logctl clients</c>, the log and the metrics name the client that causes the load.</summary>
public sealed class ClientsTests
{
    [Fact]
    public async Task A_throttled_producer_is_named_and_can_be_disconnected()
    {
        var port = Ports.Free();
        await using var node = await BrokerProcess.StartAsync($"logcluster.http.listener=127.0.0.1:{port}");
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create imports");
        await logctl.LinesAsync("quotas set client-id/nightly-import --produce 20KB");
        var line = $"yes {new string('x', 1_000)} | exec kcat -b {node.Bootstrap} -P -t imports -X client.id=nightly-import -E";
        line += " -X batch.size=20000";
        await using var producer = new MemberProcess(_ => { }, "sh", ["-c", $"exec timeout 120 sh -c '{line}'"]);

        await Wait.UntilAsync(async () =>
            (await logctl.RunAsync("clients list --client nightly-import -o jsonl")).Objects is [var client]
            && client.GetProperty("throttledPercent").GetInt32() > 0
            && client.GetProperty("bytesInPerSecond").GetInt64() > 0
            && $"{client.GetProperty("software")}".StartsWith("librdkafka", StringComparison.Ordinal)
            && client.GetProperty("topics").EnumerateArray().Any(topic => topic.GetString() == "imports")
        );
        Assert.Single(node.Lines, text => text.Contains("Throttling the client nightly-import", StringComparison.Ordinal));
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        Assert.Matches(
            "logcluster_clients_top_throughput.*nightly-import",
            await http.GetStringAsync(new Uri($"http://127.0.0.1:{port}/metrics"))
        );

        var before = await logctl.ColumnsAsync("clients list --client nightly-import --connections", "address");
        (await logctl.RunAsync("clients close")).Failed(1, "Select the connections");
        await logctl.LinesAsync("clients close --client nightly-import");
        Assert.Equal(before, await logctl.ColumnsAsync("clients list --client nightly-import --connections", "address"));
        await logctl.LinesAsync("clients close --client nightly-import --execute");
        await Wait.UntilAsync(async () =>
            !(await logctl.ColumnsAsync("clients list --connections", "address")).Intersect(before, StringComparer.Ordinal).Any()
        );
    }
}
