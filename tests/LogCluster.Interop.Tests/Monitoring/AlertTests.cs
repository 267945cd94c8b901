using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.RegularExpressions;
using Confluent.Kafka;
using LogCluster.Interop.Amqp;
using LogCluster.Interop.Nodes;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Interop.Monitoring;

/// <summary>The alerts and the dashboard, on a real Prometheus that scrapes three nodes while each fault happens.</summary>
public sealed partial class AlertTests
{
    private const int Survivor = 1;
    private const string Group = "readers";

    private static readonly string Files = Path.Combine(Repository.Root, "helm/logcluster/files");

    [Fact]
    public async Task Promtool_accepts_the_alerts() =>
        await new Tool("promtool", "check", "rules", Path.Combine(Files, "alerts.yaml")).RunAsync();

    [Fact]
    public async Task The_clock_alert_fires_only_for_a_lasting_disagreement() =>
        await new Tool(
            "promtool",
            "test",
            "rules",
            Path.Combine(Repository.Root, "tests/LogCluster.Interop.Tests/Monitoring/clock-alert.yaml")
        ).RunAsync();

    [Fact]
    public async Task Every_panel_has_data_and_every_alert_fires_for_its_fault()
    {
        var rules = await File.ReadAllTextAsync(Path.Combine(Files, "alerts.yaml"));
        using var disk = new GrowingDirectory();
        var expiringPort = Ports.Free();
        int[] ports = [Ports.Free(), Ports.Free(), Ports.Free()];
        await using var cluster = await BrokerCluster.StartAsync(3, id =>
            [
                $"logcluster.http.listener=127.0.0.1:{ports[id - 1]}",
                "group.initial.rebalance.delay.ms=0",
                .. id == Survivor ? [$"log.dirs={{data}},{disk.Path}"] : Array.Empty<string>(),
            ]
        );
        await using var certificates = new CertificateMetrics();
        await using var prometheus = await PrometheusProcess.StartAsync([.. ports, certificates.Port, expiringPort], Shorten(rules));
        await CreateTopicsAsync(cluster);

        using var stop = new CancellationTokenSource();
        var producing = ProduceAsync(cluster.Bootstrap, stop.Token);
        using (var consumer = Consumer(cluster.Bootstrap))
        {
            var consuming = ConsumeAsync(consumer, stop.Token);
            await prometheus.UntilDataAsync(await DashboardQueriesAsync());
            // Other programs may fill the disk of the machine, and one topic has a single replica.
            Assert.Empty(
                await prometheus.QueryAsync(
                    "ALERTS{alertstate=\"firing\",alertname!~\"LogCluster(DiskFullSoon|OutageRisk)\",severity!=\"info\"}"
                )
            );
            await stop.CancelAsync();
            await consuming;
        }

        await producing;
        using var again = new CancellationTokenSource();

        Task[] running = [ProduceAsync(cluster.Bootstrap, again.Token), disk.GrowAsync(again.Token)];
        await prometheus.UntilDataAsync([Fired("LogClusterDiskFullSoon", $"directory=\"{disk.Path}\"")]);
        await LoseQueuedRecordAsync(cluster.Bootstrap);
        await QuorumText.Logctl(cluster.Bootstrap, "exchanges", "create", "unbound").OutputAsync();
        await QuorumText
            .Logctl(cluster.Bootstrap, "produce", "unbound")
            .RunAsync(input => input.WriteAsync("nowhere"u8.ToArray()).AsTask());
        await prometheus.UntilDataAsync([Fired("LogClusterExchangeLate", "exchange=\"unbound\"")]);
        await prometheus.UntilDataAsync([Fired("LogClusterQueueRecordsLost", "group=\"workers\"")]);
        await FailPartitionAsync(cluster.Nodes[Survivor - 1], disk.Path);
        await cluster.Nodes[2].KillAsync();
        await prometheus.UntilDataAsync([
            Fired("LogClusterPartitionsOffline"),
            Fired("LogClusterPartitionsUnderMinIsr"),
            Fired("LogClusterBrokerFenced"),
        ]);
        await cluster.Nodes[1].KillAsync();
        certificates.Add("logcluster-gateway", expiresInDays: 10, renewsInDays: -20);
        const string OfListener = "LogClusterListenerCertificateExpiring";
        await prometheus.UntilDataAsync(
            AlertName()
                .Matches(rules)
                .Select(alert => alert.Groups["name"].Value)
                .Except([OfListener, "LogClusterBackupLate", "LogClusterClockUntrusted"])
                .Where(name => !name.StartsWith(GroupIncidentTests.AlertPrefix, StringComparison.Ordinal))
                .Where(name => !name.StartsWith("LogClusterAmqp", StringComparison.Ordinal))
                .Where(name => !name.StartsWith("LogClusterBucket", StringComparison.Ordinal))
                .Where(name => !name.StartsWith("LogClusterStandby", StringComparison.Ordinal))
                .Select(name => Fired(name))
        );
        // Last, because this node is an active controller, too.
        await using var expiring = await StartWithExpiringCertificateAsync(expiringPort);
        await prometheus.UntilDataAsync([Fired(OfListener)]);
        await again.CancelAsync();
        await Task.WhenAll(running);
    }

    [Fact]
    public async Task The_alerts_for_AMQP_fire_for_a_full_queue_and_a_blocked_publisher()
    {
        var (port, pluginPort) = (Ports.Free(), Ports.Free());
        await using var nodes = await AmqpNodes.StartAsync(
            1,
            $"logcluster.http.listener=127.0.0.1:{port}",
            $"amqp.prometheus.listener=127.0.0.1:{pluginPort}",
            "amqp.prometheus.per.object=true"
        );
        var rules = Wait().Replace(await File.ReadAllTextAsync(Path.Combine(Files, "alerts.yaml")), "for: 1s");
        await using var prometheus = await PrometheusProcess.StartAsync([port, pluginPort], rules);
        await prometheus.UntilDataAsync(["logcluster_amqp_refused_total == 0"]);
        await using var client = await AmqpClient.ConnectAsync(nodes.UriOf(1));

        await client.DeclareAsync("full", new() { ["x-max-length"] = 1, ["x-overflow"] = "reject-publish" });
        await client.PublishAsync("full", "fits");
        await Assert.ThrowsAsync<PublishException>(() => client.PublishAsync("full", "too many"));
        await prometheus.UntilDataAsync([
            "rabbitmq_queue_messages_ready{queue=\"full\"} == 1 and rabbitmq_queue_consumers == 0",
            "rabbitmq_process_open_fds / rabbitmq_process_max_fds * on (instance) group_left (rabbitmq_node) rabbitmq_identity_info > 0",
        ]);
        await client.DeclareAsync("short", new() { ["x-max-length"] = 1 });
        await client.PublishAsync("short", "dropped");
        await client.PublishAsync("short", "delivered");
        await client.Channel.BasicGetAsync("short", autoAck: true);
        await client.DeclareAsync("slow");
        await QuorumText.Logctl(nodes.Brokers.Bootstrap, "quotas", "set", "client-id/amqp", "--produce", "1KB").OutputAsync();
        // More than the large messages that a connection may have in flight.
        var publishing = Task.WhenAll(Enumerable.Range(0, 12).Select(_ => client.PublishAsync("slow", new('x', 3 << 20))));

        await prometheus.UntilDataAsync([Fired("LogClusterAmqpMessagesRefused"), Fired("LogClusterAmqpPublishersBlocked")]);
        await prometheus.UntilDataAsync(await DashboardQueriesAsync("Queues"));
        await nodes.Nodes[0].KillAsync();
        await publishing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
    }

    [Fact]
    public async Task The_alerts_for_the_bucket_fire_while_it_is_gone_and_a_disk_fills()
    {
        var port = Ports.Free();
        using var disk = new GrowingDirectory();
        await using var node = await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{port}",
            $"log.dirs={{data}},{disk.Path}",
            "logcluster.remote.log.storage.url={data}/gone",
            "logcluster.backup.url={data}/gone",
            "logcluster.backup.lag.ms=1000",
            "remote.log.manager.task.interval.ms=200"
        );
        var rules = Shorten(await File.ReadAllTextAsync(Path.Combine(Files, "alerts.yaml")));
        await using var prometheus = await PrometheusProcess.StartAsync([port], rules);
        await prometheus.UntilDataAsync(["logcluster_remote_failing_partitions == 0"]);
        await QuorumText
            .Logctl(node.Bootstrap, "topics", "create", "old", "--config", "remote.storage.enable=true", "--config", "local.retention.ms=1")
            .OutputAsync();
        await QuorumText.Logctl(node.Bootstrap, "produce", "old").RunAsync(input => input.WriteAsync("waits"u8.ToArray()).AsTask());

        await prometheus.UntilDataAsync(await DashboardQueriesAsync("Backup"));
        using var stop = new CancellationTokenSource();
        var growing = disk.GrowAsync(stop.Token);
        await prometheus.UntilDataAsync([
            Fired("LogClusterBucketFailing"),
            Fired("LogClusterBackupLate"),
            Fired("LogClusterBucketFailingFillsDisk", $"directory=\"{disk.Path}\""),
        ]);
        await stop.CancelAsync();
        await growing;
    }

    [Fact]
    public async Task The_alerts_and_the_health_of_a_standby_show_a_blocked_topic_and_a_lost_source()
    {
        var port = Ports.Free();
        await using var source = await BrokerProcess.StartAsync();
        await using var standby = await BrokerProcess.StartAsync($"logcluster.http.listener=127.0.0.1:{port}");
        await using var prometheus = await PrometheusProcess.StartAsync(
            [port],
            Shorten(await File.ReadAllTextAsync(Path.Combine(Files, "alerts.yaml")))
        );
        await RunAsync(source, "topics create orders");
        await RunAsync(source, "topics create prices");
        await RunAsync(standby, $"standby start {source.Bootstrap} --lag 5s --execute");
        await prometheus.UntilDataAsync(["logcluster_standby_ready == 1"]);

        await RunAsync(source, "topics delete prices --execute");
        await RunAsync(source, "topics create prices");
        await prometheus.UntilDataAsync([
            Fired("LogClusterStandbyTopicBlocked", "topic=\"prices\""),
            .. await DashboardQueriesAsync("Standby"),
        ]);
        await source.KillAsync();
        await prometheus.UntilDataAsync([
            Fired("LogClusterStandbyLate"),
            "ALERTS{alertname=\"LogClusterStandbyNotReady\",alertstate=\"firing\"}",
        ]);

        var health = await RunAsync(standby, "health --disk-full 100");
        Assert.Matches("the sync point is .+ old", health);
        Assert.Contains("prices is blocked", health, StringComparison.Ordinal);

        static Task<string> RunAsync(BrokerProcess node, string command) =>
            QuorumText.Logctl(node.Bootstrap, command.Split(' ')).OutputAsync();
    }

    [HelmFact]
    public async Task The_alerts_of_a_release_look_only_at_its_own_nodes_and_certificates()
    {
        var manifest = await Helm.TemplateAsync(
            "--namespace",
            "shop",
            "--show-only",
            "templates/monitoring.yaml",
            "--set",
            "metrics.serviceMonitor=true,metrics.prometheusRule=true"
        );
        Assert.Contains("targetLabel: job, replacement: shop/mine", manifest, StringComparison.Ordinal);
        var rules = manifest[manifest.IndexOf("  groups:", StringComparison.Ordinal)..].Split("\n---")[0];
        await using var certificates = new CertificateMetrics();
        certificates.Add("mine", expiresInDays: -1, renewsInDays: -31);
        certificates.Add("mine-overdue", expiresInDays: 13, renewsInDays: -17);
        certificates.Add("mine-just-due", expiresInDays: 29, renewsInDays: -1);
        certificates.Add("mine-short-lived", expiresInDays: 6, renewsInDays: 4);
        certificates.Add("mine-never-issued", expiresInDays: null, renewsInDays: null);
        certificates.Add("other", expiresInDays: 1, renewsInDays: -29);
        var port = Ports.Free();
        await using var otherCluster = await BrokerProcess.StartAsync($"logcluster.http.listener=127.0.0.1:{port}");
        await using var prometheus = await PrometheusProcess.StartAsync([port, certificates.Port], Shorten(rules));

        await prometheus.UntilDataAsync([
            "logcluster_controller_active == 1",
            Fired("LogClusterNoController", "job=\"shop/mine\""),
            Fired("LogClusterCertificateExpiring"),
        ]);
        var expiring = await prometheus.QueryAsync(Fired("LogClusterCertificateExpiring"));
        Assert.Equal(
            ["mine", "mine-overdue"],
            expiring.Select(alert => alert.GetProperty("metric").GetProperty("name").GetString()).Order()
        );
    }

    /// <summary>Waits and ranges of seconds instead of minutes and hours.</summary>
    private static string Shorten(string rules) => Range().Replace(Wait().Replace(rules, "for: 1s"), "[5s]");

    private static string Fired(string alert, string labels = "") =>
        $"last_over_time(ALERTS{{alertname=\"{alert}\",alertstate=\"firing\",{labels}}}[5m])";

    /// <summary>Returns the queries of the panels titled "FEATURE: ...", or by default those that every cluster fills.</summary>
    private static async Task<List<string>> DashboardQueriesAsync(string? feature = null)
    {
        using var dashboard = JsonDocument.Parse(await File.ReadAllTextAsync(Path.Combine(Files, "dashboard.json")));
        return
        [
            .. dashboard
                .RootElement.GetProperty("panels")
                .EnumerateArray()
                .Where(panel => feature == ($"{panel.GetProperty("title")}".Split(':') is [var prefix, _] ? prefix : null))
                .SelectMany(panel => panel.GetProperty("targets").EnumerateArray())
                .Select(target =>
                    target
                        .GetProperty("expr")
                        .GetString()!
                        .Replace("$job", "logcluster", StringComparison.Ordinal)
                        .Replace("$__rate_interval", "10s", StringComparison.Ordinal)
                ),
        ];
    }

    private static async Task CreateTopicsAsync(BrokerCluster cluster)
    {
        using var admin = StockClient.Admin(cluster.Bootstrap);
        await admin.CreateTopicsAsync([
            new()
            {
                Name = "orders",
                NumPartitions = 1,
                ReplicationFactor = 3,
            },
            new()
            {
                Name = "strict",
                NumPartitions = 1,
                ReplicationFactor = 3,
                Configs = new() { ["min.insync.replicas"] = "3" },
            },
            new()
            {
                Name = "single",
                NumPartitions = 1,
                ReplicasAssignments = new() { [0] = [3] },
            },
            new()
            {
                Name = "damaged",
                NumPartitions = 1,
                ReplicasAssignments = new() { [0] = [Survivor] },
                Configs = new() { ["segment.bytes"] = "1048576" },
            },
        ]);
    }

    private static Task ProduceAsync(string bootstrap, CancellationToken stop) =>
        Task.Run(
            async () =>
            {
                using var producer = StockClient.Producer(bootstrap, Acks.Leader);
                while (!stop.IsCancellationRequested)
                {
                    producer.Produce("orders", new() { Value = "an order" });
                    await RealTime.PassAsync(20);
                }
            },
            CancellationToken.None
        );

    private static IConsumer<Ignore, string> Consumer(string bootstrap)
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = bootstrap,
            GroupId = Group,
            AutoOffsetReset = AutoOffsetReset.Earliest,

            AutoCommitIntervalMs = 500,
        };
        var consumer = new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Subscribe("orders");
        return consumer;
    }

    private static Task ConsumeAsync(IConsumer<Ignore, string> consumer, CancellationToken stop) =>
        Task.Run(
            () =>
            {
                while (!stop.IsCancellationRequested)
                    consumer.Consume(TimeSpan.FromMilliseconds(100));
                // Otherwise the group waits for this member until its session times out.
                consumer.Close();
            },
            CancellationToken.None
        );

    private static async Task LoseQueuedRecordAsync(string bootstrap)
    {
        await QuorumText.Logctl(bootstrap, "consume", "orders", "--share-group", "workers", "--count", "1").OutputAsync();
        using var admin = StockClient.Admin(bootstrap);
        await admin.DeleteRecordsAsync([new("orders", 0, 2)]);
    }

    /// <summary>Removes the directory of a partition under a running node, which fails when it begins the next segment.</summary>
    private static async Task FailPartitionAsync(BrokerProcess node, string otherDirectory)
    {
        using var producer = StockClient.Producer(node.Bootstrap, Acks.Leader);
        await producer.ProduceAsync("damaged", new() { Value = new string('a', 600_000) });
        Directory.Delete(
            new[] { node.DataDirectory, otherDirectory }.Select(directory => Path.Combine(directory, "damaged-0")).Single(Directory.Exists),
            recursive: true
        );
        producer.Produce("damaged", new() { Value = new string('b', 600_000) });
        producer.Flush(TimeSpan.FromSeconds(4));
    }

    [GeneratedRegex(@"- alert: (?<name>\w+)", RegexOptions.ExplicitCapture)]
    private static partial Regex AlertName();

    [GeneratedRegex(@"for: \d+m")]
    private static partial Regex Wait();

    /// <summary>Skips the range of the failure counter: its single increase could fall between scrapes that time out.</summary>
    [GeneratedRegex(@"(?<!failures_total)\[\d+[mh]\]")]
    private static partial Regex Range();

    /// <summary>A directory on a small file system in memory, which every Linux has.</summary>
    private sealed class GrowingDirectory : IDisposable
    {
        private const int BytesPerStep = 1 << 20;

        public string Path { get; } = $"/dev/shm/logcluster-{Guid.NewGuid():N}";

        public GrowingDirectory() => Directory.CreateDirectory(Path);

        /// <summary>At 4 MB/s, 57 GB are full within four hours.</summary>
        public Task GrowAsync(CancellationToken stop) =>
            Task.Run(
                async () =>
                {
                    await using var file = File.Create(System.IO.Path.Combine(Path, "ballast"));
                    while (!stop.IsCancellationRequested)
                    {
                        await file.WriteAsync(new byte[BytesPerStep], CancellationToken.None);
                        await file.FlushAsync(CancellationToken.None);
                        await RealTime.PassAsync(250);
                    }
                },
                CancellationToken.None
            );

        public void Dispose() => Directory.Delete(Path, recursive: true);
    }

    private static async Task<BrokerProcess> StartWithExpiringCertificateAsync(int httpPort)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using var certificate = new CertificateRequest("CN=expiring", key, HashAlgorithmName.SHA256).CreateSelfSigned(
            DateTimeOffset.UtcNow,
            DateTimeOffset.UtcNow.AddDays(3)
        );
        return await BrokerProcess.StartAsync(
            $"logcluster.http.listener=127.0.0.1:{httpPort}",
            "listener.security.protocol.map=PLAINTEXT:SSL",
            "inter.broker.listener.name=PLAINTEXT",
            "ssl.keystore.type=PEM",
            $"ssl.keystore.key={key.ExportPkcs8PrivateKeyPem()}",
            $"ssl.keystore.certificate.chain={certificate.ExportCertificatePem()}"
        );
    }
}
