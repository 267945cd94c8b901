using System.Net;
using System.Runtime.Versioning;
using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Server.Tests.Authentication;

/// <summary>What those get who share something with a node: its machine, its authority, or a ticket about it.</summary>
public sealed class NeighbourTests
{
    [Theory]
    [InlineData("https://a:p@s/s@host/keys", "https://[hidden]@host/keys")]
    [InlineData("https://token@host?key=secret", "https://[hidden]@host?[hidden]")]
    [InlineData("https://a:pa?ss@host", "https://[hidden]")]
    [InlineData("A://:9092,B://[::1]:9093", "A://:9092,B://[::1]:9093")]
    [InlineData("1@host:9093", "1@host:9093")]
    public void A_URL_is_shown_without_its_login_and_query(string value, string shown) => Assert.Equal(shown, Secrets.HideInUrl(value));

    [Fact]
    [Trait("Category", "Slow")]
    [UnsupportedOSPlatform("windows")]
    public async Task Secrets_are_in_no_output_and_in_no_file_that_all_can_read()
    {
        await using var node = BrokerProcess.Create(
            $"logcluster.otlp.endpoint=http://a:hush@127.0.0.1:{Ports.Free()}/?k=hush",
            "logcluster.otlp.interval.ms=1000"
        );
        await node.FormatAsync("MkU3OEVBNTcwNTJENDM2Qg");
        await node.StartAgainAsync();
        using var client = await SecuredNodeTests.ConnectAsync(node.Bootstrap);
        var request = new DescribeConfigsRequest { Resources = [new() { ResourceType = 4, ResourceName = "1" }], IncludeSynonyms = true };
        using var response = await client.SendAsync(request, 4, Wait.DefaultTimeout);
        var described = response.Body.Results[0].Configs.Single(config => config.Name == "logcluster.otlp.endpoint");
        await Wait.UntilAsync(() => node.Lines.Any(line => line.Contains("Could not send metrics", StringComparison.Ordinal)));
        foreach (
            var shown in new[]
            {
                described.Value,
                described.Synonyms[0].Value,
                string.Concat(node.Lines),
                await node.RunOfflineAsync("config"),
            }
        )
        {
            Assert.Contains("http://[hidden]@127.0.0.1", shown, StringComparison.Ordinal);
            Assert.DoesNotContain("hush", shown, StringComparison.Ordinal);
        }

        var bundle = Path.Combine(node.DataDirectory, "bundle.tar.gz");
        await new Tool(Executables.Logctl, "debug", "bundle", bundle, "-b", node.Bootstrap).RunAsync();
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(bundle));
        foreach (var name in "__cluster_metadata-0 bootstrap.checkpoint".Split(' '))
            Assert.Equal(
                UnixFileMode.None,
                File.GetUnixFileMode(Path.Combine(node.DataDirectory, name)) & (UnixFileMode.OtherRead | UnixFileMode.OtherExecute)
            );
    }

    [Theory]
    [Trait("Category", "Slow")]
    [InlineData("127.0.0.1", HttpStatusCode.MisdirectedRequest)]
    [InlineData("0.0.0.0", HttpStatusCode.OK)]
    public async Task Only_pages_on_loopback_refuse_a_strange_name(string host, HttpStatusCode ofStranger)
    {
        var port = Ports.Free();
        await using var node = await BrokerProcess.StartAsync($"logcluster.http.listener={host}:{port}", "logcluster.console.hosts=proxy");
        using var http = new HttpClient();
        foreach (var name in "localhost [::1] proxy evil.example".Split(' '))
        {
            http.DefaultRequestHeaders.Host = $"{name}:{port}";
            using var response = await http.GetAsync(new Uri($"http://127.0.0.1:{port}/metrics"));
            Assert.Equal(name == "evil.example" ? ofStranger : HttpStatusCode.OK, response.StatusCode);
        }
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task Another_customer_of_the_authority_cannot_pose_as_a_node()
    {
        using var ca = new TestAuthority();
        var (own, nodes, clients) = (ca.Issue("CN=node"), $"127.0.0.1:{Ports.Free()}", $"127.0.0.1:{Ports.Free()}");
        await using var node = BrokerProcess.Create(
            $"listeners=SSL://{clients},NODES://{nodes}",
            "listener.security.protocol.map=SSL:SSL,NODES:SSL",
            "inter.broker.listener.name=NODES",
            "ssl.client.auth=required",
            "logcluster.ssl.nodes.share.key=true",
            ca.Trust,
            ca.Store("node", own),
            "listener.name.ssl." + ca.Store("public", ca.Issue("CN=public"))
        );
        await node.Launch();
        var (renewed, impostor, alice) = (
            ca.Store("renewed", ca.Issue("CN=node", keyOf: own)),
            ca.Store("impostor", ca.Issue("CN=node")),
            ca.Store("alice", ca.Issue("CN=alice"))
        );
        await CallAsync(nodes, renewed);
        await CallAsync(clients, alice);
        await Assert.ThrowsAnyAsync<IOException>(() => CallAsync(nodes, impostor));
        await Assert.ThrowsAnyAsync<IOException>(() => CallAsync(nodes, alice));
        await Assert.ThrowsAnyAsync<IOException>(() => CallAsync(clients, impostor));

        async Task CallAsync(string address, string store)
        {
            using var client = await SecuredNodeTests.ConnectAsync(address, "security.protocol=SSL", ca.Trust, store);
            await GuardedListener.AskAsync(client);
        }
    }
}
