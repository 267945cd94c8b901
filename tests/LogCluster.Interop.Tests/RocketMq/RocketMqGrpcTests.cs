namespace LogCluster.Interop.RocketMq;

/// <summary>The official Node.js client of RocketMQ's gRPC protocol. The scripts contain the assertions about messages.</summary>
public sealed class RocketMqGrpcTests
{
    [Fact]
    public async Task Every_message_type_works_with_simple_and_push_consumers_on_each_of_three_nodes()
    {
        var (grpc, remoting) = (FreeAddresses(), FreeAddresses());
        await using var cluster = await BrokerCluster.StartAsync(3, id =>
            [$"rocketmq.grpc.listeners=PLAINTEXT://{grpc[id - 1]}", $"rocketmq.listeners=PLAINTEXT://{remoting[id - 1]}"]
        );
        var node = cluster.Nodes[0];
        await Logctl(node, "config alter group/fifo --set share.ordering=key --set rocketmq.grpc.retries.max=2").RunAsync();
        await Logctl(node, "config alter group/retries --set rocketmq.grpc.retries.max=6").RunAsync();
        await Logctl(node, "topics create typed --config rocketmq.message.type=FIFO").RunAsync();
        await Logctl(node, "topics create backlog").RunAsync();
        await Logctl(node, "produce backlog --timestamp 2020-09-13T12:00:00Z")
            .RunAsync(write: input => input.WriteAsync("old"u8.ToArray()).AsTask());
        string[] scenarios =
        [
            "normal",
            "typed",
            "backlog",
            "refiltered",
            "invisible",
            "fifo",
            "delayed",
            "transactional",
            "filters",
            "retries",
            "renewal",
            "invalid",
        ];
        await Task.WhenAll(scenarios.Select((scenario, index) => Tour(grpc[index % 3], scenario).RunAsync()));
        string[] withRemoting = ["crossing", "provisioned"];
        await Task.WhenAll(withRemoting.Select(scenario => Tour(grpc[0], scenario, $"NAME_SERVER={remoting[1]}").RunAsync()));

        await Logctl(node, "deadletters redrive retries.rmq.dlq --execute").RunAsync();
        await Tour(grpc[1], "redriven").RunAsync();
        Assert.Matches("order-17.*tea", await Logctl(node, "consume normal -o jsonl").OutputAsync());
        Assert.Contains("RocketMQ gRPC consumers", (await Logctl(node, "consume normal --share-group normal").TryAsync()).Errors);
        Assert.Matches(@"fifo .*share", await Logctl(node, "groups list").OutputAsync());
        Assert.Matches(@"rocketmq.grpc.group +true", await Logctl(node, "config describe group/normal").OutputAsync());
        Assert.DoesNotContain(cluster.Nodes.SelectMany(one => one.Lines), line => line.Contains(" ERROR ", StringComparison.Ordinal));
    }

    [Fact]
    public async Task No_message_is_lost_or_overtaken_when_the_clients_node_is_killed_under_load()
    {
        var grpc = FreeAddresses();
        await using var cluster = await BrokerCluster.StartAsync(3, id => [$"rocketmq.grpc.listeners=PLAINTEXT://{grpc[id - 1]}"]);
        await Logctl(cluster.Nodes[0], "topics create load --partitions 6").RunAsync();
        await Logctl(cluster.Nodes[0], "config alter group/ordered --set share.ordering=key").RunAsync();
        var lines = new List<string>();
        await new Tool("node", [$"{Repository.Clients}/rocketmq-grpc-load.mjs", .. grpc]).RunAsync(
            write: async _ =>
            {
                await ProgressAsync(10);
                await cluster.Nodes[0].KillAsync();
                await ProgressAsync(10);
            },
            read: async output =>
            {
                using var reader = new StreamReader(output);
                while (await reader.ReadLineAsync() is { } line)
                    lines.Add(line);
            }
        );
        Assert.Matches(@"^received all \d{4,}$", lines[^1]);

        Task ProgressAsync(int steps)
        {
            var wanted = lines.Count + steps;
            return Wait.UntilAsync(() => lines.Count >= wanted, timeout: Wait.LongTimeout);
        }
    }

    [Fact]
    public async Task A_listener_with_TLS_and_users_requires_a_valid_signature_and_enforces_ACLs()
    {
        using var authority = new TestAuthority();
        var port = Ports.Free();
        await using var node = await BrokerProcess.StartAsync(
            $"listeners=PLAINTEXT://127.0.0.1:{Ports.Free()},SASL_SSL://127.0.0.1:{Ports.Free()}",
            $"rocketmq.grpc.listeners=SASL_SSL://127.0.0.1:{port}",
            authority.Store("node", authority.Issue("CN=localhost")),
            "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS"
        );
        await Logctl(node, "users create shop --generate").RunAsync();
        await Logctl(node, "acls add shop all topic/secured").RunAsync();
        await Logctl(node, "acls add shop read group/secured").RunAsync();
        await Logctl(node, "acls add shop describe topic/forbidden").RunAsync();
        await Logctl(node, "topics create forbidden").RunAsync();
        var key = (await Logctl(node, "users keys create shop -o csv").OutputAsync()).Trim().Split(',')[^2..];

        var endpoint = $"localhost:{port}";
        string[] tls = ["ROCKETMQ_TLS=yes", $"GRPC_DEFAULT_SSL_ROOTS_FILE_PATH={authority.PathOf("ca.crt")}"];
        string[] SignedWith(string secret) => [.. tls, $"ROCKETMQ_ACCESS_KEY={key[0]}", $"ROCKETMQ_SECRET_KEY={secret}"];
        await Tour(endpoint, "secured", SignedWith(key[1])).RunAsync();
        await Tour(endpoint, "unauthenticated", SignedWith("guessed")).RunAsync();
        await Tour(endpoint, "unauthenticated", tls).RunAsync();
    }

    [Fact]
    public async Task Stalled_calls_lose_their_connections_and_release_their_memory_on_a_node_with_512_MB()
    {
        var (endpoint, httpPort) = (FreeAddresses()[0], Ports.Free());
        await using var node = BrokerProcess.CreateThrough(
            ["env", "DOTNET_GCHeapHardLimit=18000000"],
            $"rocketmq.grpc.listeners=PLAINTEXT://{endpoint}",
            $"logcluster.http.listener=127.0.0.1:{httpPort}"
        );
        await node.StartAgainAsync();
        await Tour(endpoint, "hoarding").RunAsync();
        using var http = new HttpClient();
        await Wait.UntilAsync(async () =>
            (await http.GetStringAsync(new Uri($"http://127.0.0.1:{httpPort}/metrics"))).Contains(
                "logcluster_budget_taken_bytes{budget=\"gRPC buffers\"} 0\n",
                StringComparison.Ordinal
            )
        );
        await Tour(endpoint, "normal").RunAsync();
    }

    private static string[] FreeAddresses() => [.. Enumerable.Range(0, 3).Select(_ => $"127.0.0.1:{Ports.Free()}")];

    private static Tool Logctl(BrokerProcess node, string line) =>
        new(Executables.Logctl, ["--bootstrap", node.Bootstrap, .. line.Split(' ')]);

    private static Tool Tour(string endpoint, string scenario, params string[] environment) =>
        new("env", [.. environment, "node", $"{Repository.Clients}/rocketmq-grpc-tour.mjs", endpoint, scenario]);
}
