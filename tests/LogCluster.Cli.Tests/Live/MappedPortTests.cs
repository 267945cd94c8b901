using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A node whose advertised address does not lead to it from here, as in a container with a mapped port.</summary>
public sealed class MappedPortTests
{
    [Fact]
    public async Task No_tool_reads_or_changes_the_other_cluster_at_an_advertised_address()
    {
        await using var other = await BrokerProcess.StartAsync();
        var console = Ports.Free();
        await using var named = await BrokerProcess.StartAsync(
            $"advertised.listeners=PLAINTEXT://{other.Bootstrap}",
            $"logcluster.console.listener=127.0.0.1:{console}"
        );
        var (ofOther, logctl) = (new Logctl(other.Bootstrap), new Logctl(named.Bootstrap));
        await ofOther.LinesAsync("topics create orders");
        await ofOther.LinesAsync("produce orders", "precious");
        await logctl.LinesAsync("topics create orders");

        var wrong = $"sends clients to {other.Bootstrap}, where another cluster responds";
        (await logctl.RunAsync("topics trim orders --to latest --execute")).Failed(1, wrong);
        (await logctl.RunAsync("produce orders", "scratch")).Failed(1, wrong);
        (await logctl.RunAsync("consume orders")).Failed(1, wrong);
        Assert.Contains(wrong, (await logctl.RunAsync("health --disk-full 100")).EndedWith(1).Output, StringComparison.Ordinal);
        using (var served = await ServedConsole.StartAsync(logctl))
            Assert.Contains(wrong, await served.RefusalAsync(HttpMethod.Post, "topics/orders/records", Record), StringComparison.Ordinal);

        using var browser = await BrowserOfAsync(named, console);
        await SendAsync(browser);
        Assert.Equal(["precious"], await ofOther.LinesAsync("consume orders"));
    }

    [Fact]
    public async Task The_console_of_a_node_with_TLS_needs_no_advertised_address()
    {
        using var directory = new TemporaryDirectory();
        var (port, console) = (Ports.Free(), Ports.Free());
        await new Logctl().LinesAsync($"security init {directory.Path} --hosts outside.invalid");
        await using var node = await BrokerProcess.StartAsync(
            $"listeners=SSL://127.0.0.1:{port}",
            "advertised.listeners=SSL://outside.invalid:19092",
            "ssl.keystore.type=PEM",
            $"ssl.keystore.location={directory.Path}/node-1/node.pem",
            "ssl.truststore.type=PEM",
            $"ssl.truststore.location={directory.Path}/ca.pem",
            $"logcluster.console.listener=127.0.0.1:{console}"
        );
        using var browser = await BrowserOfAsync(node, console);
        using var created = await browser.PostAsJsonAsync("topics", new { name = "orders" });
        Assert.True(created.IsSuccessStatusCode, await created.Content.ReadAsStringAsync());
        await SendAsync(browser);
    }

    private static object Record =>
        new
        {
            value = "x"u8.ToArray(),
            key = (byte[]?)null,
            headers = Array.Empty<object>(),
        };

    private static async Task SendAsync(HttpClient browser)
    {
        using var sent = await browser.PostAsJsonAsync("topics/orders/records", Record);
        Assert.Contains("at offset 0", await sent.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    private static async Task<HttpClient> BrowserOfAsync(BrokerProcess node, int port)
    {
        await Wait.UntilAsync(() => node.Lines.Any(line => line.Contains("The console listens", StringComparison.Ordinal)));
        return new() { BaseAddress = new($"http://127.0.0.1:{port}/api/"), DefaultRequestHeaders = { { "X-Requested-With", "test" } } };
    }
}
