using LogCluster.Admin.Connections;
using LogCluster.Metadata.Controllers;
using LogCluster.Rules;

namespace LogCluster.Server.Tests.Documents;

/// <summary>Generates the reference of topic kinds from the <see cref="TopicPolicies"/>.</summary>
public sealed class TopicReferencePageTests
{
    private const string Introduction = """
        # Topic kinds

        Besides ordinary topics, a cluster contains [exchanges](../develop/exchanges.md), system topics, and topics that it manages for
        [AMQP](../develop/amqp.md) and [RocketMQ](../develop/rocketmq.md) clients. This page lists what each kind permits and requires.
        The rules apply to every protocol and tool, and to administrators too. The error codes are those that Kafka clients receive.
        """;

    private const string Settings = """
        Clients cannot change a required setting. A topic that already has another value may retain it. Only nodes set the markers that
        identify a managed topic: `amqp.queue.id`, `rocketmq.managed` and `rocketmq.source.topics`. System topics cannot use tiered storage.
        """;

    private const string Durability = """
        A *derived* topic stores the messages of other topics, its *sources*. The source of a RocketMQ delay topic is the topic that it
        delivers to. The sources of a retry or dead-letter topic are the topics whose messages its group has failed to process. The
        automatic dead-letter topic of a share group, `dlq.TOPIC.GROUP.auto`, has one source.

        A derived topic is at least as durable as each of its sources. When a source is added or becomes more durable, the controller raises
        `flush.policy` and `min.insync.replicas` on the derived topic, and disables `unclean.leader.election.enable`. It never lowers them.
        You can lower them to the values of the most durable source; a lower value is rejected with INVALID_CONFIG.

        A new derived topic gets the highest replication factor of its sources. If a source later has more replicas, `logctl health`
        prints a warning with the command that adds them.
        """;

    private static readonly (TopicOperation Operation, string Title)[] Columns =
    [
        (TopicOperation.Create, "create"),
        (TopicOperation.Produce, "produce"),
        (TopicOperation.JoinTransaction, "add to a transaction"),
        (TopicOperation.Trim, "delete records"),
        (TopicOperation.AddPartitions, "add partitions"),
        (TopicOperation.Configure, "change settings"),
        (TopicOperation.Delete, "delete"),
        (TopicOperation.ReceiveFromExchange, "bind to an exchange"),
        (TopicOperation.ReceiveDeadLetters, "receive share group dead letters"),
        (TopicOperation.UseAsQueueTopic, "use as `x-topic`"),
        (TopicOperation.ServeRocketMq, "use with RocketMQ clients"),
        (TopicOperation.BackUp, "back up the log"),
    ];

    /// <summary>The operations whose rejection reaches no Kafka client.</summary>
    private static readonly TopicOperation[] WithoutErrorCode =
    [
        TopicOperation.ReceiveDeadLetters,
        TopicOperation.UseAsQueueTopic,
        TopicOperation.ServeRocketMq,
        TopicOperation.BackUp,
    ];

    [Fact]
    public void The_topic_reference_is_current()
    {
        Assert.Equal(Enum.GetValues<TopicOperation>(), Columns.Select(column => column.Operation));
        var kinds = Enum.GetValues<TopicKind>().Except([TopicKind.System]).Select(TopicPolicies.RowOf).ToList();
        var system = SystemTopic.All.Select(topic => topic.Rules).ToList();
        ReferencePage.Check(
            "topics.md",
            Introduction,
            "## Operations on user topics and managed topics",
            TableOf([.. kinds.Select(row => (TitleOf(row), row.Restrictions.AsEnumerable()))]),
            "## Operations on system topics",
            "`_schemas` is a system topic only while a broker runs the [schema registry](../develop/schemas.md).",
            TableOf([.. system.Select(row => (TitleOf(row), row.Restrictions.AsEnumerable()))]),
            "## Operations during a restore and on a standby",
            "These restrictions apply in addition to those of the topic's kind.",
            TableOf([
                ("being restored", TopicPolicies.RowOf(TopicAvailability.Restoring)),
                ("copy on a standby", TopicPolicies.RowOf(TopicAvailability.StandbyCopy)),
                ("on a fenced cluster", TopicPolicies.RowOf(TopicAvailability.Fenced)),
            ]),
            "## Required settings",
            Settings,
            ReferencePage.Table(
                ["topic", "required settings", "initial settings that you can change"],
                kinds.Concat(system).Where(row => row.RequiredSettings.Count > 0).Select(SettingsOf)
            ),
            "## Durability of retries, delays and dead letters",
            Durability
        );
    }

    private static string TitleOf(TopicRules row) => row.Kind == TopicKind.System ? $"`{row.Title}`" : row.Title;

    /// <summary>Lists the operations that at least one of the rows restricts.</summary>
    private static string TableOf(List<(string Title, IEnumerable<Restriction> Restrictions)> rows) =>
        ReferencePage.Table(
            ["operation", .. rows.Select(row => row.Title)],
            from column in Columns
            let cells = rows.ConvertAll(row => row.Restrictions.SingleOrDefault(one => one.Operation == column.Operation))
            where cells.Exists(cell => cell is not null)
            select cells.Select(Describe).Prepend(column.Title).ToArray()
        );

    private static string Describe(Restriction? cell)
    {
        if (cell is null)
            return "yes";
        var scope = cell.While is null ? "no" : $"not while {cell.While.Description}";
        var exemption = cell.Exemption switch
        {
            Exemption.None => "",
            Exemption.ClusterAction => ", except with CLUSTER_ACTION",
            Exemption.CommitOrCancel => ", except commits and cancellations",
            Exemption.LostRecords => ", except records that tiered storage has lost",
            Exemption.WithOwner => ", except together with that topic",
            _ => throw new ArgumentOutOfRangeException(nameof(cell)),
        };
        return scope + exemption + (WithoutErrorCode.Contains(cell.Operation) ? "" : $" ({cell.Error.Name()})");
    }

    private static string[] SettingsOf(TopicRules row) =>
        [
            TitleOf(row),
            ListOf(row.RequiredSettings)
                + (row.HasFixedRouting ? ", its routing (`exchange.*`)" : "")
                + (row.StaysTiered ? ", `remote.storage.enable` once it is enabled" : ""),
            ListOf(row.InitialSettings),
        ];

    private static string ListOf(IEnumerable<(string Key, string Value)> settings) =>
        string.Join(", ", settings.Select(setting => $"`{setting.Key}={setting.Value}`"));
}
