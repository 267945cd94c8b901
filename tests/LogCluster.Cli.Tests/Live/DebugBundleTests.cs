using System.Formats.Tar;
using System.IO.Compression;
using System.Net;
using System.Net.Sockets;
using System.Text;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class DebugBundleTests
{
    [Fact]
    public async Task A_bundle_has_what_the_nodes_say_and_a_list_of_what_is_missing()
    {
        await using var node = await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{Ports.Free()}",
            "ssl.key.password=do-not-tell"
        );
        var logctl = new Logctl(node.Bootstrap);
        (await logctl.RunAsync("topics create orders --config retention.ms=12345")).Succeeded();
        using var directory = new TemporaryDirectory();
        var path = Path.Combine(directory.Path, "incident.tar.gz");
        Assert.Contains($"Wrote {path}", (await logctl.RunAsync($"debug bundle {path}")).Succeeded().Errors, StringComparison.Ordinal);

        var files = Read(path);
        Assert.Contains("\"controllers\"", files["health.json"], StringComparison.Ordinal);
        Assert.Contains("orders", files["partitions.json"], StringComparison.Ordinal);
        Assert.Contains("12345", files["topics/orders.json"], StringComparison.Ordinal);
        Assert.Contains("logcluster_", files["nodes/1/metrics.txt"], StringComparison.Ordinal);
        Assert.Contains("Node 1 started", files["nodes/1/log.txt"], StringComparison.Ordinal);
        Assert.Contains("log.dirs", files["nodes/1/configuration.json"], StringComparison.Ordinal);
        Assert.Equal("Nothing is missing.\n", files["missing.txt"]);
        Assert.All(files, file => Assert.DoesNotContain("do-not-tell", file.Value, StringComparison.Ordinal));
        (await logctl.RunAsync($"debug bundle {path}")).Failed(1, "exists");
    }

    [Fact]
    public async Task A_dash_writes_the_bundle_to_stdout()
    {
        await using var node = await BrokerProcess.StartAsync();
        using var directory = new TemporaryDirectory();
        (await new Logctl(node.Bootstrap).In(directory.Path).RunInShellAsync("logctl debug bundle - >piped && gzip -t <piped")).Succeeded();
        Assert.Contains(
            "\"controllers\"",
            Read(Assert.Single(Directory.GetFiles(directory.Path)))["health.json"],
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_bundle_without_a_name_gets_one_and_a_failed_one_leaves_no_file()
    {
        await using var node = await BrokerProcess.StartAsync();
        using var directory = new TemporaryDirectory();
        (await new Logctl(node.Bootstrap).In(directory.Path).RunAsync("debug bundle")).Succeeded();
        Assert.Matches("logcluster-debug-.*Z.tar.gz$", Assert.Single(Directory.GetFiles(directory.Path)));
        (await new Logctl("127.0.0.1:1").In(directory.Path).RunAsync("debug bundle incident.tar.gz")).Failed(1, "No broker responds");
        (await new Logctl(node.Bootstrap).RunAsync("debug bundle /nonexistent/incident.tar.gz")).Failed(1, "/nonexistent");
        Assert.Single(Directory.GetFiles(directory.Path));
    }

    [Fact]
    public async Task A_controller_without_a_broker_is_in_the_bundle_and_a_node_without_HTTP_is_missing()
    {
        var port = Ports.Free();
        string[] shared =
        [
            "logcluster.cluster.id=bG9nY2x1c3Rlci10ZXN0cw",
            "controller.listener.names=CONTROLLER",
            $"controller.quorum.voters=9@127.0.0.1:{port}",
        ];
        await using var controller = BrokerProcess.Create([
            .. shared,
            "node.id=9",
            "process.roles=controller",
            $"listeners=CONTROLLER://127.0.0.1:{port}",
            $"logcluster.http.listener=127.0.0.1:{Ports.Free()}",
        ]);
        _ = controller.Launch();
        await using var broker = await BrokerProcess.StartAsync([.. shared, "node.id=1", "process.roles=broker"]);
        var files = await CollectAsync(broker);
        Assert.Contains("Node 9 started", files["nodes/9/log.txt"], StringComparison.Ordinal);
        Assert.Contains("process.roles=controller\n", files["nodes/9/configuration.txt"], StringComparison.Ordinal);
        Assert.Equal(
            "nodes/1/log.txt and metrics.txt, with memory and threads: the node has no logcluster.http.listener. "
                + "Set it, for example to 127.0.0.1:9464, and restart the node.\n",
            files["missing.txt"]
        );
    }

    /// <summary>
    /// On three machines each node may have the same loopback address. The proxy makes node 1 name that of another node, as if it ran
    /// elsewhere.
    /// </summary>
    [Fact]
    public async Task What_another_node_responds_on_a_loopback_address_is_not_taken_for_this_one()
    {
        var (own, others, proxy) = ($"127.0.0.1:{Ports.Free()}", $"127.0.0.1:{Ports.Free()}", Ports.Free());
        await using var local = await BrokerProcess.StartAsync("node.id=2", $"logcluster.http.listener={others}");
        await using var remote = await BrokerProcess.StartAsync(
            $"logcluster.http.listener={own}",
            $"advertised.listeners=PLAINTEXT://127.0.0.1:{proxy}"
        );
        using var replacing = new ReplacingProxy(proxy, remote.Port, own, others);
        var files = await CollectAsync(remote);
        Assert.DoesNotContain("nodes/1/log.txt", files.Keys);
        Assert.Equal(
            "nodes/1/log.txt and metrics.txt, with memory and threads: "
                + $"its logcluster.http.listener, {others}, is reachable only from the node's own machine. Run this command there, too.\n",
            files["missing.txt"]
        );
    }

    private static async Task<SortedDictionary<string, string>> CollectAsync(BrokerProcess node)
    {
        using var directory = new TemporaryDirectory();
        var path = Path.Combine(directory.Path, "incident.tar.gz");
        (await new Logctl(node.Bootstrap).RunAsync($"debug bundle {path}")).Succeeded();
        return Read(path);
    }

    /// <summary>
    /// Passes on connections to a port of this machine, and replaces a text in the responses by another of the same length.
    /// </summary>
    private sealed class ReplacingProxy : IDisposable
    {
        private readonly TcpListener _listener;

        public ReplacingProxy(int port, int target, string from, string to)
        {
            Assert.Equal(from.Length, to.Length);
            _listener = new TcpListener(IPAddress.Loopback, port);
            _listener.Start();
            _ = AcceptAsync(target, Encoding.ASCII.GetBytes(from), Encoding.ASCII.GetBytes(to));
        }

        private async Task AcceptAsync(int target, byte[] from, byte[] to)
        {
            while (true)
            {
                var client = await _listener.AcceptTcpClientAsync();
                var server = new TcpClient();
                await server.ConnectAsync(IPAddress.Loopback, target);
                _ = client.GetStream().CopyToAsync(server.GetStream());
                _ = PassAsync(server.GetStream(), client.GetStream(), from, to);
            }
        }

        private static async Task PassAsync(NetworkStream source, NetworkStream target, byte[] from, byte[] to)
        {
            // Larger than any response here, which the node writes at once.
            var buffer = new byte[1 << 20];
            while (await source.ReadAsync(buffer) is var count and > 0)
            {
                for (var at = buffer.AsSpan(0, count).IndexOf(from); at >= 0; at = buffer.AsSpan(0, count).IndexOf(from))
                    to.CopyTo(buffer, at);
                await target.WriteAsync(buffer.AsMemory(0, count));
            }
        }

        public void Dispose() => _listener.Dispose();
    }

    internal static SortedDictionary<string, string> Read(string path)
    {
        var files = new SortedDictionary<string, string>(StringComparer.Ordinal);
        using var packed = new GZipStream(File.OpenRead(path), CompressionMode.Decompress);
        using var archive = new TarReader(packed);
        while (archive.GetNextEntry() is { } entry)
            files[entry.Name["logcluster-debug/".Length..]] = new StreamReader(entry.DataStream ?? Stream.Null).ReadToEnd();
        return files;
    }
}
