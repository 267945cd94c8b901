using System.Reflection;
using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking.Tcp;
using LogCluster.Node.Logging;
using LogCluster.Server.Metrics;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Server.Tests.Documents;

/// <summary>Generates the references of the node.</summary>
public sealed class ReferencePageTests
{
    /// <summary>An instrument does not declare its labels, so these are the labels of those that an idle node does not measure.</summary>
    private static readonly (string Labels, string[] Instruments)[] UnseenLabels =
    [
        ("", ["gateway.connections", "gateway.upstream.connections", "gateway.rejected.batches", "gateway.disconnects"]),
        ("", ["produce.forwarded"]),
        ("client, user", ["clients.top.throughput", "clients.top.requests"]),
        ("outage", ["partitions.at_risk"]),
        ("broker", ["gateway.forwarded.requests", "gateway.failed.requests"]),
        (
            "",
            [
                "backup.age",
                "backup.lag.limit",
                "backup.missing.objects",
                "restore.running",
                "restore.completed.offsets",
                "restore.remaining.offsets",
                "restore.differences",
                "amqp.connections",
                "amqp.blocked.connections",
                "amqp.published",
                "amqp.unroutable",
                "amqp.refused",
                "amqp.delivered",
                "amqp.forwarded",
                "amqp.dropped",
                "amqp.dropped.replies",
                "amqp.links",
                "amqp.dropped.annotations",
            ]
        ),
        ("api", ["request.duration", "request.size", "response.size"]),
        ("topic", ["topic.produced", "topic.fetched", "log.size"]),
        ("", ["standby.ready", "standby.sync.point.age", "standby.lag.limit", "standby.remaining.offsets"]),
        ("topic", ["standby.topic.blocked"]),
        ("cause, topic", ["log.removals"]),
        ("", ["rocketmq.connections", "rocketmq.messages.received", "rocketmq.messages.delivered"]),
        ("request, result", ["rocketmq.requests", "rocketmq.grpc.requests"]),
        ("result", ["amqp.transactions"]),
        ("operation", ["remote.transferred", "amqp.internal.requests"]),
        ("listener", ["certificate.expiration.timestamp"]),
        ("error", ["produce.errors", "fetch.errors"]),
        ("group", ["group.lag", "group.lag.records", "group.committed.offset", "group.active", "queue.accepted", "queue.oldest.age"]),
        ("group, reason, result", ["queue.dead"]),
        ("group, reason", ["queue.lost"]),
        ("group", ["group.missed.records", "group.skipped.records"]),
        ("group, verdict", ["group.verdict"]),
        ("group, state", ["queue.records"]),
        ("exchange", ["exchange.lateness", "exchange.overdue"]),
        ("exchange, result", ["exchange.messages"]),
        ("exchange, state", ["exchange.pending"]),
        ("state", ["groups", "transactions"]),
        ("replica", ["quorum.lag"]),
        ("partition, file", ["log.damaged.offset"]),
        ("", ["disk.flush.errors", "fetches.waiting", "produces.waiting", "requests.under_way", "group.rebalance.duration"]),
    ];

    [Fact]
    public void The_page_of_commands_is_current() =>
        ReferencePage.Check(
            "logcluster.md",
            "# logcluster",
            "The node. `logcluster help` prints this text.",
            ReferencePage.Verbatim(CommandLine.Help)
        );

    [Theory]
    [InlineData("retention.ms", 0, "- type: long, in milliseconds\n- default: 604800000")]
    [InlineData("listeners", 0, "- dynamic: no")]
    [InlineData(
        "min.insync.replicas --set min.insync.replicas=2",
        0,
        "- your value: 2 (--set)\n\nmin.insync.replicas, a setting of topics"
    )]
    [InlineData("ssl.key.password --set ssl.key.password=secret", 0, "- your value: [hidden]")]
    [InlineData("num.partitons", 1, "num.partitions")]
    public async Task The_program_explains_a_key(string arguments, int exitCode, string expected)
    {
        var result = await Command.RunAsync(["config", .. arguments.Split(' ')]);
        Assert.Contains(expected, result.Output + result.Errors, StringComparison.Ordinal);
        Assert.Equal(exitCode, result.ExitCode);
    }

    [Fact]
    public void The_page_of_log_events_is_current()
    {
        const BindingFlags Declared =
            BindingFlags.DeclaredOnly | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static;
        var events = Directory
            .GetFiles(AppContext.BaseDirectory, "LogCluster.*.dll")
            .Select(Assembly.LoadFrom)
            .Where(assembly => assembly != typeof(Ports).Assembly)
            .Append(typeof(CommandLine).Assembly)
            .SelectMany(assembly => assembly.GetTypes())
            .SelectMany(type => type.GetMethods(Declared))
            .SelectMany(method => method.GetCustomAttributes<LoggerMessageAttribute>())
            .ToDictionary(logged => logged.EventId);
        var areas = typeof(EventIds)
            .GetFields()
            .Select(field => (field.Name, Event: events[(int)field.GetRawConstantValue()!]))
            .OrderBy(entry => entry.Event.EventId)
            .GroupBy(
                entry => (LogArea)((entry.Event.EventId / 1000) - 1),
                entry => new[] { $"{entry.Event.EventId}", entry.Name, LevelOf(entry.Event), entry.Event.Message }
            );
        const string Introduction = """
            # Log events

            Each line names its area and its event, as in `[node 1001]`. An id never changes its meaning, so alerts may rely on it.
            In the JSON format each name in braces is a field, and Duration is in milliseconds.
            [Monitor](../operate/monitor.md#logging-log-files-log-level-and-json-format) shows how to
            choose the format and the levels.
            """;
        ReferencePage.Check(
            "log-events.md",
            areas.Select(area => $"## {area.Key}\n\n{ReferencePage.Table(["id", "event", "level", "message"], area)}").Prepend(Introduction)
        );
    }

    private static string LevelOf(LoggerMessageAttribute logged) =>
        logged.Level == LogLevel.None ? "varies" : LogLevels.NameOf(logged.Level);

    [Fact]
    public async Task The_page_of_metrics_is_current()
    {
        var directory = Directory.CreateTempSubdirectory("logcluster-metrics-");
        var config = NodeConfig.Of(
            ("listeners", "PLAINTEXT://127.0.0.1:0"),
            ("amqp.listeners", "PLAINTEXT://127.0.0.1:0"),
            ("rocketmq.listeners", "PLAINTEXT://127.0.0.1:0"),
            ("rocketmq.grpc.listeners", "PLAINTEXT://127.0.0.1:0"),
            ("logcluster.remote.log.storage.url", "bucket"),
            ("schema.registry.listener", ":0")
        );
        var rows = new List<string[]>();
        using var metrics = new MetricsCollector();
        ProcessMetrics.Observe(metrics);
        try
        {
            var network = new TcpNetwork(NodeHost.NetworkOptions(config));
            await using var node = new BrokerNode(
                config,
                new PosixDisk(),
                network,
                TimeProvider.System,
                new Random(1),
                NullLoggerFactory.Instance,
                metrics
            )
            {
                Modules = ServerModules.Default,
            };
            await Task.Run(() => node.StartAsync(directory.FullName));
            await node.RefreshMetricsAsync();
            metrics.Collect(family => rows.Add(RowOf(family)));
        }
        finally
        {
            directory.Delete(recursive: true);
        }

        const string Introduction = """
            # Metrics

            [Monitor](../operate/monitor.md) shows how to collect them. A name for Prometheus has the unit, if that is seconds or bytes.
            Every node reports the brokers and the offline partitions of the cluster: take the maximum. Only a leader reports the replicas
            of its partitions: take the sum.
            """;
        ReferencePage.Check("metrics.md", Introduction, ReferencePage.Table(["Prometheus", "type", "labels", "meaning", "OTLP"], rows));
    }

    private static string[] RowOf(MetricFamily family)
    {
        var (name, meaning) = (family.Instrument.Name, family.Instrument.Description);
        string? labels = Array.Find(UnseenLabels, known => known.Instruments.Any(instrument => name == $"logcluster.{instrument}")).Labels;
        if (family.Series.FirstOrDefault() is { } series)
            labels = string.Join(", ", series.Labels.All.Select(label => label.Key));
        Assert.True(labels is not null, $"{name} has no series on an idle node: add it to {nameof(UnseenLabels)}");
        Assert.True(meaning is not null, $"{name} needs a description");
        return [$"`{PrometheusBridge.NameOf(family)}`", family.Kind.ToString().ToLowerInvariant(), labels, meaning, $"`{name}`"];
    }
}
