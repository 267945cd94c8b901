using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The shape of a topic in which coordinators keep their state. The topic has it whichever way it is created, and keeps it: another cleanup
/// policy would delete live state, and another number of partitions would move keys to coordinators that do not have them. Immutable.
/// </summary>
public sealed class InternalTopic
{
    private const string PolicyKey = "cleanup.policy";

    private readonly string _configPrefix;
    private readonly (string Key, string Value)[] _required;
    private readonly Func<NodeConfig, (string Key, string Value)[]> _defaults;

    /// <param name="configPrefix">The prefix of the node's settings for the topic.</param>
    /// <param name="required">The settings that must not change.</param>
    /// <param name="defaults">The other settings.</param>
    private InternalTopic(string name, string configPrefix, (string, string)[] required, Func<NodeConfig, (string, string)[]> defaults) =>
        (Name, _configPrefix, _required, _defaults) = (name, configPrefix, required, defaults);

    public static InternalTopic Offsets { get; } =
        new("__consumer_offsets", "offsets.topic", [(PolicyKey, "compact")], _ => [("compression.type", "producer")]);

    public static InternalTopic Transactions { get; } =
        new("__transaction_state", "transaction.state.log", [(PolicyKey, "compact")], config =>
            [
                ("compression.type", "uncompressed"),
                ("min.insync.replicas", $"{config.TransactionStateLogMinIsr}"),
                ("unclean.leader.election.enable", "false"),
            ]
        );

    /// <summary>Kafka's share coordinator deletes old records itself (KIP-932).</summary>
    public static InternalTopic ShareState { get; } =
        new("__share_group_state", "share.coordinator.state.topic", [(PolicyKey, "delete"), ("retention.ms", "-1")], config =>
            [("compression.type", "producer"), ("min.insync.replicas", $"{config.ShareCoordinatorStateTopicMinIsr}")]
        );

    /// <summary>The exchanges, queues and bindings of AMQP. It has as many replicas as the offsets. Kafka never reads it.</summary>
    public static InternalTopic AmqpTopology { get; } =
        new("__amqp_topology", "offsets.topic", [(PolicyKey, "compact"), ("delete.retention.ms", "3600000")], _ =>
            [("compression.type", "producer"), ("flush.policy", "group"), ("segment.bytes", "8388608")]
        )
        {
            PartitionCount = 1,
        };

    public static IReadOnlyList<InternalTopic> All { get; } = [Offsets, Transactions, ShareState, AmqpTopology];

    /// <summary>Null if the node's settings decide.</summary>
    private int? PartitionCount { get; init; }

    public string Name { get; }

    public string ReplicationKey => _configPrefix + ".replication.factor";

    /// <summary>Finds an internal topic by its name; null for the name of an ordinary topic.</summary>
    public static InternalTopic? Find(string name) => All.FirstOrDefault(topic => topic.Name == name);

    /// <summary>
    /// Fills in what a request leaves to the defaults, from the node's settings for this topic. The replication factor never grows by
    /// itself, so the controller rejects the topic until enough brokers are registered, as in Kafka.
    /// </summary>
    /// <param name="replicasMax">Limits the default replication factor.</param>
    public void Complete(CreateTopicsRequest.CreatableTopic topic, NodeConfig config, int replicasMax = int.MaxValue)
    {
        if (topic is { NumPartitions: -1, Assignments: [] })
            topic.NumPartitions = PartitionCount ?? config.Int(_configPrefix + ".num.partitions");
        if (topic is { ReplicationFactor: -1, Assignments: [] })
            topic.ReplicationFactor = (short)Math.Min(config.Int(ReplicationKey), replicasMax);
        (string, string)[] settings =
        [
            .. _required,
            .. _defaults(config),
            ("segment.bytes", config.Text(_configPrefix + ".segment.bytes")!),
        ];
        foreach (var (key, value) in settings)
        {
            if (!topic.Configs.Exists(given => given.Name == key))
                topic.Configs.Add(new() { Name = key, Value = value });
        }
    }

    /// <summary>
    /// INVALID_CONFIG if a required setting gets another value or none. A topic that is wrong already may keep its value.
    /// </summary>
    internal Fault? FaultOfChange(IReadOnlyDictionary<string, string> old, IReadOnlyDictionary<string, string> values)
    {
        foreach (var (key, required) in _required)
        {
            var value = values.GetValueOrDefault(key);
            if (value?.Trim() != required && value != old.GetValueOrDefault(key))
                return new(ErrorCode.InvalidConfig, $"{Name} must have {key}={required}, or it loses records that its coordinators need.");
        }

        return null;
    }
}
