using System.Net;
using System.Net.NetworkInformation;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A cluster that everybody reaches only over IPv6, with the chart's addresses for HTTP, and a proxy in the environment.</summary>
public sealed class OnlyIPv6Tests
{
    [IPv6Fact]
    public async Task Nodes_tools_and_the_console_need_no_IPv4()
    {
        var (port, controller, console) = (Ports.Free(), Ports.Free(), Ports.Free());
        await using var first = Node(
            1,
            controller,
            $"listeners=PLAINTEXT://[::1]:{port},CONTROLLER://[::1]:{controller}",
            $"logcluster.http.listener=:{Ports.Free()}",
            $"logcluster.console.listener=0.0.0.0:{console}"
        );
        await using var second = Node(
            2,
            controller,
            "process.roles=broker",
            $"listeners=PLAINTEXT://[::1]:{Ports.Free()}",
            $"logcluster.http.listener=[::1]:{Ports.Free()}"
        );
        await Task.WhenAll(first.Launch(), second.Launch());

        var logctl = new Logctl($"[::1]:{port}").With("http_proxy", "http://[::1]:1").With("no_proxy", "");
        await logctl.LinesAsync("topics create orders --partitions 1 --replicas 2 --config min.insync.replicas=2");
        await logctl.LinesAsync("produce orders", "replicated\n");
        Assert.Equal(["replicated"], await logctl.LinesAsync("consume orders"));

        using var directory = new TemporaryDirectory();
        var unknown = directory.Write("bundle.tar.gz.part", "somebody's download");
        await logctl.In(directory.Path).LinesAsync("debug bundle bundle.tar.gz");
        var files = DebugBundleTests.Read(Path.Combine(directory.Path, "bundle.tar.gz"));
        Assert.Equal("Nothing is missing.\n", files["missing.txt"]);
        Assert.Contains("Node 2 started", files["nodes/2/log.txt"], StringComparison.Ordinal);
        Assert.All(files, file => Assert.DoesNotMatch(@"::1:\d", file.Value));
        Assert.Equal("somebody's download", await File.ReadAllTextAsync(unknown));

        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        using var page = await http.GetAsync(new Uri($"http://[::1]:{console}/api/topics"));
        Assert.Contains("orders", await page.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    private static BrokerProcess Node(int id, int controller, params string[] settings) =>
        BrokerProcess.Create([
            $"node.id={id}",
            $"logcluster.cluster.id={BrokerCluster.ClusterId}",
            "controller.listener.names=CONTROLLER",
            $"controller.quorum.voters=1@[::1]:{controller}",
            .. settings,
        ]);

    private sealed class IPv6FactAttribute : FactAttribute
    {
        public IPv6FactAttribute()
        {
            var addresses = NetworkInterface.GetAllNetworkInterfaces().SelectMany(device => device.GetIPProperties().UnicastAddresses);
            Skip = addresses.Any(unicast => unicast.Address.Equals(IPAddress.IPv6Loopback)) ? null : "This machine lacks the address ::1.";
        }
    }
}
