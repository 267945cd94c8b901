using LogCluster.Core;

namespace LogCluster.Fuzz.Nodes;

/// <summary>Values that let requests succeed: few names, so that requests concern the same topics and groups, and cheap limits.</summary>
internal sealed class SensibleValues(Random random, Vocabulary vocabulary)
{
    private static readonly string[] Topics = ["t0", "t1", "t2", "t3", "t4"];
    private static readonly string[] Groups = ["g0", "g1", "g2"];
    private static readonly string[] Configs =
    [
        "retention.ms",
        "cleanup.policy",
        "segment.bytes",
        "min.insync.replicas",
        "max.message.bytes",
        "message.timestamp.type",
        "compression.type",
    ];
    private static readonly string[] ConfigValues = ["1", "-1", "1048576", "delete", "compact", "gzip", "LogAppendTime", ""];
    private static readonly string[] TransactionalIds = ["x0", "x1", "x2"];
    private static readonly string[] TransactionStates = ["Empty", "Ongoing", "PrepareCommit", "CompleteCommit", "CompleteAbort"];
    private static readonly string[] Features = ["metadata.version", "kraft.version", "group.version", "eligible.leader.replicas.version"];

    /// <summary>The name of the request. Those of the quorum accept only one topic.</summary>
    public string Api { get; set; } = "";

    private bool IsOfQuorum =>
        Api is "VoteRequest" or "BeginQuorumEpochRequest" or "EndQuorumEpochRequest" or "DescribeQuorumRequest" or "FetchSnapshotRequest";

    /// <summary>
    /// Decides whether a nullable field is null. For some fields null is normal, and a value mostly makes the request fail.
    /// </summary>
    public bool IsNull(string field) =>
        random.Next(20)
        < (
            field == "TransactionalId" && Api == "InitProducerIdRequest" ? 4
            : field is "TransactionalId" or "GroupInstanceId" or "InstanceId" or "Assignments" ? 18
            : 8
        );

    /// <summary>The number of elements. Manual assignments are rare.</summary>
    public int Count(string field) => field is "Assignments" or "ForgottenTopicsData" && random.Next(10) > 0 ? 0 : random.Next(1, 3);

    /// <param name="owner">The type that contains the field.</param>
    public string Text(string owner, string field) =>
        field switch
        {
            "Topic" or "TopicName" or "Name" when IsOfQuorum => "__cluster_metadata",
            "GroupId" or "Group" or "Groups" or "GroupIds" or "GroupsNames" or "Key" or "CoordinatorKeys" => Any(Groups),
            "Topic" or "TopicName" or "TopicNames" => Any(Topics),
            "Name" when owner.Contains("Config", StringComparison.Ordinal) => Any(Configs),
            "Name" when owner.Contains("Protocol", StringComparison.Ordinal) => random.Next(3) == 0 ? "roundrobin" : "range",
            "Name" when owner.Contains("Listener", StringComparison.Ordinal) => "PLAINTEXT",
            "Name" when owner.Contains("Feature", StringComparison.Ordinal) => random.Next(3) == 0 ? Any(Features) : "metadata.version",
            "TransactionalId" or "TransactionalIds" or "V3AndBelowTransactionalId" => Any(TransactionalIds),
            "TransactionalIdPattern" => "x.*",
            "StateFilters" => Any(TransactionStates),
            "GroupInstanceId" or "InstanceId" => Any(["i0", "i1"]),
            "Name" => Any(Topics),
            "Feature" => Any(Features),
            "Value" => Any(ConfigValues),
            "ConfigurationKeys" => Any(Configs),
            "ResourceName" => random.Next(3) switch
            {
                0 => "1",
                1 => Any(Groups),
                _ => Any(Topics),
            },
            "MemberId" when Api == "JoinGroupRequest" && random.Next(2) == 0 => "",
            "ProtocolType" => "consumer",
            "ProtocolName" => "range",
            "Host" => "127.0.0.1",
            "ClientSoftwareName" or "ClientSoftwareVersion" => "fuzz",
            _ => vocabulary.TryRecall<string>(random, field, out var known) ? known : "",
        };

    public long Number(string field) =>
        field switch
        {
            "Partition" or "PartitionIndex" when IsOfQuorum => 0,
            "VoterId" => 1,
            "MinSupportedVersion" => 1,
            "MaxSupportedVersion" => 30,
            "Partition" or "PartitionIndex" or "Index" or "PartitionIndexes" or "Partitions" => random.Next(3),
            "NumPartitions" or "Count" => random.Next(1, 4),
            "ReplicationFactor" => random.Next(2) == 0 ? 1 : -1,
            "BrokerIds" or "Replicas" or "ReplicaNodes" => 1,
            // Never the id of the node itself, because a request may unregister it.
            "BrokerId" => random.Next(50, 53),
            "ReplicaId" => random.Next(4) == 0 ? 50 : -1,
            "SessionTimeoutMs" => random.Next(6_000, 8_000),
            "RebalanceTimeoutMs" or "TimeoutMs" => random.Next(200),
            "TransactionTimeoutMs" => random.Next(100, 5_000),
            "MaxWaitMs" or "MaxWaitTimeMs" => random.Next(50),
            "MinBytes" => random.Next(2),
            "MaxBytes" or "PartitionMaxBytes" => 1 << 20,
            "Acks" => random.Next(-1, 2),
            "RetentionTimeMs" => -1,
            "ResourceType" => 1 << random.Next(1, 6),
            "KeyType" or "IsolationLevel" or "ConfigOperation" or "UpgradeType" => random.Next(3),
            "Timestamp" => -random.Next(1, 4),
            "CurrentLeaderEpoch" or "LeaderEpoch" or "CommittedLeaderEpoch" => random.Next(-1, 2),
            _ when vocabulary.TryRecall<int>(random, field, out var known) && random.Next(4) > 0 => known,
            _ when vocabulary.TryRecall<long>(random, field, out var known) && random.Next(4) > 0 => known,
            _ when vocabulary.TryRecall<short>(random, field, out var known) && random.Next(4) > 0 => known,
            _ => random.Next(-1, 4),
        };

    public Uuid Id(string field) =>
        field is "LogDirs" or "IncarnationId" && random.Next(3) > 0 ? Uuid.Random(random)
        : Api == "FetchRequest" && random.Next(4) == 0 ? Uuid.MetadataTopic
        : vocabulary.TryRecall<Uuid>(random, field, out var known) ? known
        : vocabulary.TryRecall(random, "TopicId", out known) ? known
        : Uuid.Zero;

    private string Any(string[] values) => values[random.Next(values.Length)];
}
