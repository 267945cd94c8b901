using System.Diagnostics;
using Confluent.Kafka;
using LogCluster.Cli.Tests.Support;
using LogCluster.Harness.Clients;

namespace LogCluster.Cli.Tests.Live;

/// <summary>Nodes that start from the files of <c>logctl security init</c>, and tenants that use them with librdkafka.</summary>
public sealed class SecureClusterTests : IAsyncLifetime, IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly List<BrokerProcess> _nodes = [];
    private readonly int _port = Ports.Free(SecurityFiles.PortOffsets);

    private string Address => $"127.0.36.1:{_port}";

    [Fact]
    public async Task Three_nodes_replicate_and_their_private_files_are_never_overwritten()
    {
        await StartAsync(nodes: 3);
        (await new Logctl().RunAsync($"security init {_directory.Path}")).Failed(1, "never overwrites files");
        foreach (var name in new[] { "ca.key", "admin.properties", "admin.librdkafka.conf", "node-2/node.pem", "node-2/server.properties" })
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, new FileInfo(Path.Combine(_directory.Path, name)).UnixFileMode);
        await AsAdminAsync("topics create t");
        using var producer = Producer(AdminConfig());
        Assert.Equal(0, (await producer.ProduceAsync("t", new())).Offset.Value);
        (await new Logctl(Address).RunAsync("topics list")).EndedWith(1);
    }

    [Fact]
    public async Task Old_and_new_connections_work_after_each_step_of_the_rotation_guide()
    {
        var page = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "docs/security/users.md"));
        var steps = new Queue<string>(page.Split("```bash\n").Skip(1).Select(rest => rest.Split("```")[0]));
        await StartAsync(nodes: 3);
        await AsAdminAsync("topics create shop.orders --partitions 3");
        await AsAdminAsync($"users create shop-a --new-password-file {_directory.Write("shop-a.txt", "the-old-password")}");
        await AsAdminAsync("acls add shop-a write topic/shop.orders");

        await RunStepsAsync(1, "shop-a");
        await RunStepsAsync(1, "shop-b");
        (
            await new Logctl(Address)
                .In(_directory.Path)
                .RunAsync("--command-config admin.properties --user shop-a --password-file shop-a.txt topics list")
        ).Failed(1, "Authentication failed");
        await RunStepsAsync(1, "shop-b");
        await RunStepsAsync(steps.Count, "shop-b");

        // A restarted node trusts only the new CA, and needs new connections to the others.
        await _nodes[2].KillAsync();
        await _nodes[2].StartAgainAsync();
        await AsAdminAsync("health --disk-full 100 --wait 60s");

        async Task RunStepsAsync(int count, string user)
        {
            using var running = await WriteToEachNodeAsync(Connect(user));
            for (; count > 0; count--)
            {
                var script = steps
                    .Dequeue()
                    .Replace("DNS:node", "IP:127.0.36.", StringComparison.Ordinal)
                    .Replace("node$n:9092", $"127.0.36.$n:{_port}", StringComparison.Ordinal);
                var shell = new Logctl(Address).In(_directory.Path).With("LOGCLUSTER_COMMAND_CONFIG", "admin.properties");
                // The verification step fails until the nodes have reloaded their files.
                await Wait.ForAsync(() => shell.RunInShellAsync($"set -e\n{script}"), result => result.ExitCode == 0);
                using var restarted = await WriteToEachNodeAsync(Connect(user));
                await WriteToEachNodeAsync(running);
            }
        }

        IProducer<Null, byte[]> Connect(string user) =>
            Producer(new(AdminConfig()) { SaslUsername = user, SaslPassword = SettingsIn($"{user}.txt")[0] });

        static async Task<IProducer<Null, byte[]>> WriteToEachNodeAsync(IProducer<Null, byte[]> producer)
        {
            await Task.WhenAll(
                Enumerable
                    .Range(0, 3)
                    .Select(index => producer.ProduceAsync(new Confluent.Kafka.TopicPartition("shop.orders", index), new()))
            );
            return producer;
        }
    }

    [Fact]
    public async Task A_lone_node_with_TLS_advertises_the_name_in_its_certificate()
    {
        (await new Logctl().RunAsync($"security init {_directory.Path}")).Succeeded();
        await using var node = await BrokerProcess.StartAsync(
            $"listeners=SSL://localhost:{_port}",
            "ssl.keystore.type=PEM",
            $"ssl.keystore.location={_directory.Path}/node-1/node.pem"
        );
        var config = new AdminClientConfig
        {
            BootstrapServers = $"localhost:{_port}",
            SecurityProtocol = SecurityProtocol.Ssl,
            SslCaLocation = $"{_directory.Path}/ca.pem",
        };
        using var admin = new AdminClientBuilder(config).SetLogHandler((_, _) => { }).Build();
        Assert.Equal("localhost", Assert.Single(admin.GetMetadata(TimeSpan.FromMinutes(1)).Brokers).Host);
    }

    [Fact]
    [Trait("Category", "Timing")]
    public async Task A_noisy_tenant_is_held_near_its_rate_while_another_is_not_slowed()
    {
        await StartAsync(nodes: 1);
        using var noisy = await TenantAsync("noisy", "--produce 1MB");
        using var quiet = await TenantAsync("quiet", "--produce 1GB");
        await Task.WhenAll(quiet.ProduceAsync("quiet.t", new()), AsAdminAsync("topics create noisy.t"));
        var held = WriteAsync(noisy, "noisy.t", megabytes: 6);
        await RealTime.PassAsync(TimeSpan.FromSeconds(1));
        await WriteAsync(quiet, "quiet.t", megabytes: 20);
        Assert.False(held.IsCompleted);
        Assert.InRange(await held, 0.6, 1.3);
        var denied = await Assert.ThrowsAnyAsync<KafkaException>(() => noisy.ProduceAsync("quiet.t", new()));
        Assert.Equal(Confluent.Kafka.ErrorCode.TopicAuthorizationFailed, denied.Error.Code);
    }

    /// <summary>The simulator cannot show this: in it a request takes no time.</summary>
    [Fact]
    [Trait("Category", "Timing")]
    public async Task A_tenant_that_uses_too_much_time_pauses_for_a_second_at_most()
    {
        await StartAsync(nodes: 1);
        using var busy = await TenantAsync("busy", "");
        await busy.ProduceAsync("busy.t", new());
        await AsAdminAsync("quotas set user/busy --request-percent 0.00001");
        var clock = Stopwatch.StartNew();
        for (var sent = 0; sent < 3; sent++)
            await busy.ProduceAsync("busy.t", new());
        Assert.InRange(clock.Elapsed.TotalSeconds, 0.9, 10);
    }

    private async Task StartAsync(int nodes)
    {
        var ids = Enumerable.Range(1, nodes).ToList();
        var hosts = string.Join(',', ids.Select(id => $"127.0.36.{id}"));
        (await new Logctl().RunAsync($"security init {_directory.Path} --hosts {hosts} --port {_port}")).Succeeded();
        _nodes.AddRange(ids.Select(id => BrokerProcess.Create(SettingsIn($"node-{id}/server.properties"))));
        await Task.WhenAll(_nodes.Select(node => node.StartAgainAsync()));
    }

    private string[] SettingsIn(string name) =>
        [.. File.ReadLines(Path.Combine(_directory.Path, name)).Where(line => line is [not '#', ..])];

    private async Task<CommandResult> AsAdminAsync(string typed) =>
        (await new Logctl(Address).RunAsync($"--command-config {_directory.Path}/admin.properties {typed}")).Succeeded();

    private ProducerConfig AdminConfig() =>
        new(
            SettingsIn("admin.librdkafka.conf")
                .Select(line => line.Split('=', 2))
                .ToDictionary(pair => pair[0], pair => pair[1], StringComparer.Ordinal)
        )
        {
            MessageTimeoutMs = 30_000,
            BatchSize = 200_000,
        };

    private async Task<IProducer<Null, byte[]>> TenantAsync(string name, string quotas)
    {
        var created = await AsAdminAsync($"tenants create {name} {quotas} --generate -o jsonl");
        var config = AdminConfig();
        (config.SaslUsername, config.SaslPassword) = (name, created.Objects[0].GetProperty("password").GetString());
        return Producer(config);
    }

    private static IProducer<Null, byte[]> Producer(ProducerConfig config) => new ProducerBuilder<Null, byte[]>(config).Build();

    /// <summary>Returns MB a second.</summary>
    private static async Task<double> WriteAsync(IProducer<Null, byte[]> producer, string topic, int megabytes)
    {
        var (clock, value) = (Stopwatch.StartNew(), new byte[50_000]);
        await Task.WhenAll(Enumerable.Range(0, megabytes * 20).Select(_ => producer.ProduceAsync(topic, new() { Value = value })));
        return megabytes / clock.Elapsed.TotalSeconds;
    }

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        foreach (var node in _nodes)
            await node.DisposeAsync();
    }

    public void Dispose() => _directory.Dispose();
}
