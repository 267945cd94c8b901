using System.Text.RegularExpressions;
using LogCluster.Metadata.Configuration;
using LogCluster.Server.Configuration;

namespace LogCluster.Server.Tests.Documents;

/// <summary>Generates the configuration reference: the essential settings first, and then all settings by subject.</summary>
public sealed class ConfigReferencePageTests
{
    private const string Introduction = """
        # Configuration reference

        This page describes every node, topic and group setting. [Configure](../operate/configure.md) explains how to set them, and
        `logcluster config KEY` prints a single entry. You can change a dynamic setting at runtime; other settings require a restart.
        [A few defaults](../reference/differences.md#defaults-that-differ) depend on the machine.

        Every node setting has an environment variable: `LOGCLUSTER_LOG_DIRS` sets `log.dirs`, and `LOGCLUSTER_GATEWAY_LISTENERS` sets
        `logcluster.gateway.listeners`.
        """;

    private const string Ignored = "Ignored Kafka settings";

    private static readonly string[] Essential =
    [
        "node.id",
        "process.roles",
        "log.dirs",
        "listeners",
        "advertised.listeners",
        "listener.security.protocol.map",
        "controller.quorum.bootstrap.servers",
        "controller.quorum.auto.join.enable",
        "broker.rack",
        "default.replication.factor",
        "min.insync.replicas",
        "log.flush.policy",
        "num.partitions",
        "auto.create.topics.enable",
        "log.retention.ms",
        "message.max.bytes",
        "authorizer.class.name",
        "amqp.listeners",
        "rocketmq.listeners",
        "logcluster.http.listener",
        "logcluster.console.listener",
    ];

    /// <summary>A node setting belongs to the first subject whose pattern matches the start of its name, after "logcluster.".</summary>
    private static readonly (string Title, string Pattern)[] Subjects =
    [
        ("Node identity", "node|process|broker.(id|rack)|cluster|config"),
        ("Listeners and connections", "advertised|listener|inter.broker|socket|queued|max.connection|connection.in|connections.max.idle"),
        ("Gateway and load balancers", "gateway|proxy"),
        ("Controller quorum and failover", "controller.(?!quota)|metadata|broker|initial.broker|auto.leader|leader.imbalance|unclean"),
        ("Replication and durability", "default.replication|min.insync|(num.)?replica[.]|log.flush|journal"),
        ("Topics and records", "auto.create|delete.topic|num.partitions|(log.)?message|compression|fetch|max.(decomp|incr|request)"),
        ("Retention and compaction", "log.(retention|clean)"),
        ("Disks and log segments", "log.(dir|index|initial|roll|segment|open)|cordoned|num.recovery|disk|scrub"),
        ("Tiered storage", "remote|log.(local|remote)|follower.fetch"),
        ("Backup and restore", "backup|restore"),
        ("Consumer groups and offsets", "group.(?!share|streams)|offset"),
        ("Kafka Streams groups", "group.streams"),
        ("Queues and share groups", "group.share|share|errors|queue"),
        ("AMQP and RabbitMQ compatibility", "amqp"),
        ("RocketMQ compatibility", "rocketmq"),
        ("Transactions and idempotence", "transaction|producer"),
        ("Schema registry", "schema"),
        ("TLS and mTLS", "ssl|security"),
        ("Authentication", "sasl|delegation|login|initial.scram|connection.failed|connections.max.reauth"),
        ("Authorization", "authorizer|allow|super"),
        ("Quotas and throttling", ".*(quota|throttled)"),
        ("Web console and SSO", "console"),
        ("Monitoring and logging", "http|metrics|otlp|diagnosis|log.(format|level)"),
        ("Other node settings", ""),
    ];

    [Fact]
    public void The_configuration_reference_is_current()
    {
        var sections = ConfigReference
            .All.Where(key => key.HasEffect)
            .OrderBy(key => (key.Scope, SubjectOf(key)))
            .GroupBy(TitleOf, StringComparer.Ordinal)
            .ToList();
        var essential = Essential
            .Select(name => ConfigTable.Find(ConfigScope.Broker, name)!)
            .Select(key => new[] { LinkTo(key.Name), key.Documentation });
        List<string> blocks =
        [
            Introduction,
            "## Essential settings",
            "Review these twenty node settings before you run a production cluster. Most other settings can keep their defaults.",
            ReferencePage.Table(["setting", "description"], essential),
            "## Settings by subject",
            string.Join('\n', sections.Select(section => section.Key).Append(Ignored).Select(title => $"- {LinkTo(title)}")),
        ];
        foreach (var section in sections)
        {
            blocks.Add($"## {section.Key}");
            if (section.First().Scope == ConfigScope.ClientMetrics)
                blocks.Add("The cluster stores these settings, but does not collect client metrics yet.");
            blocks.AddRange(section.Select(key => $"### {key.Name}\n\n{ConfigReference.Describe(key)}"));
        }

        var ignored = ConfigReference
            .All.Where(key => !key.HasEffect)
            .Select(key =>
                new[]
                {
                    $"`{key.Name}`",
                    ConfigReference.OwnersOf(key.Scope),
                    ConfigReference.TypeOf(key),
                    ConfigReference.DefaultOf(key),
                    ConfigReference.DynamicOf(key),
                }
            );
        blocks.Add($"## {Ignored}");
        blocks.Add(
            "LogCluster accepts these settings for compatibility. Startup fails if the configuration requires Kerberos or a plugin."
        );
        blocks.Add(ReferencePage.Table(["setting", "applies to", "type", "default", "dynamic"], ignored));
        ReferencePage.Check("configuration.md", blocks);
    }

    private static int SubjectOf(ConfigDefinition key) =>
        key.Scope == ConfigScope.Broker
            ? Array.FindIndex(Subjects, subject =>
                Regex.IsMatch(key.Name, $"^(logcluster.)?({subject.Pattern})", RegexOptions.ExplicitCapture, TimeSpan.FromMinutes(1))
            )
            : 0;

    private static string TitleOf(ConfigDefinition key) =>
        key.Scope switch
        {
            ConfigScope.Broker => Subjects[SubjectOf(key)].Title,
            ConfigScope.ClientMetrics => "Client metrics settings",
            var scope => $"{scope} settings",
        };

    private static string LinkTo(string heading) =>
        $"[{heading}](#{heading.Replace(".", "", StringComparison.Ordinal).Replace(' ', '-').ToLowerInvariant()})";
}
