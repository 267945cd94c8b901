using LogCluster.Protocol;

namespace LogCluster.Comparison;

/// <summary>
/// The intended differences between the responses, each with its reason. Any other difference fails the comparison. A rule applies to one
/// API, to calls whose names have its prefix, and to lines that contain one of its parts.
/// </summary>
internal static class AcceptedDifferences
{
    private const string NoAnonymousTokens = "our controllers refuse tokens to anonymous callers as brokers do";
    private const string OwnMessage = "our message names the exact fault";
    private const string OwnWords = "we word the same error differently";
    private const string NamedLimit = "our message names the broker's key for the limit, and Kafka's its value";
    private const string JoinsAgain = "a member whose group is gone must join again, which UNKNOWN_MEMBER_ID makes it do";
    private const string ClearJoin = "we complete a partial join, or let the member repeat it; Kafka's error stops the client";
    private const string OwnMemberId = "the id of a classic member has the same form in every type of group";
    private const string OldestAssignment = "we encode the same partitions in version 0, which every client reads";
    private const string ResetHasEpoch = "a reset raises the group epoch, which fences leaders that have the old state";
    private const string OwnConfig = "we have our own keys, and defaults that let a node start without configuration";

    private const string DescribedOnce =
        "we describe a group or a transaction once even if a request repeats its short name, because the description may be long";

    private const string NoTransaction = "Kafka also returns ids that never had a transaction, as the longest ones";

    private static readonly string[] NewestTopicKeys =
    [
        "errors.deadletterqueue.group.enable",
        "max.decompressed.message.bytes",
        "remote.copy.lag.bytes",
        "remote.copy.lag.ms",
    ];

    private static readonly Rule[] Rules =
    [
        .. from api in new[] { ApiKey.CreateTopics, ApiKey.DescribeConfigs }
        from key in NewestTopicKeys
        select new Rule(api, "", $"[{key}].ReadOnly", "a mirror must not copy a key that a target of Kafka 4.3 refuses"),
        new(
            ApiKey.CreateTopics,
            "two that collide",
            "[among_themselves]",
            "Kafka checks for collisions with existing topics, but not within a request"
        ),
        new(ApiKey.DescribeQuorum, "metadata quorum", "LogEndOffset", "the metadata logs differ in length"),
        new(ApiKey.DescribeQuorum, "metadata quorum", "HighWatermark", "the metadata logs differ in length"),
        new(
            ApiKey.DescribeQuorum,
            "metadata quorum",
            "Directory",
            "our voter is in the log with its directory (KIP-853); the script gives Kafka static voters"
        ),
        new(ApiKey.DescribeQuorum, "metadata quorum", "Listeners", "our quorum of one also serves the client listener"),
        new(ApiKey.AlterClientQuotas, "", "[InvalidRequest].ErrorMessage", OwnMessage),
        new(ApiKey.DescribeClientQuotas, "by 'ip user'", "ErrorMessage", OwnMessage),
        new(ApiKey.DescribeClientQuotas, "strictly by 'ip user'", "ErrorMessage", OwnMessage),
        new(ApiKey.DescribeClientQuotas, "a name with", "ErrorMessage", OwnMessage),
        .. from part in new[] { "ErrorCode", "CurrentLeader" }
        select new Rule(ApiKey.Fetch, "a follower: beyond the end", part, "only the leader knows that an offset does not exist"),
        new(ApiKey.Fetch, "no replica", "CurrentLeader", "we name the leader from version 12 on, and Kafka from version 16 on"),
        new(ApiKey.FindCoordinator, "a coordinator of no known type", "ErrorMessage", OwnMessage),
        new(
            ApiKey.JoinGroup,
            "an id that is not known yet, with an instance",
            "",
            "we reject an id without a member; Kafka returns UNKNOWN_SERVER_ERROR"
        ),
        new(ApiKey.DescribeGroups, "of many kinds", "#1]", DescribedOnce),
        new(ApiKey.DescribeGroups, "of many kinds", "Groups.Count", DescribedOnce),
        new(ApiKey.DeleteGroups, "a group that was never joined", "ErrorCode", "a refused join creates no group; Kafka keeps an empty one"),
        new(ApiKey.Metadata, "by the empty id", "", "we reject an unknown id; Kafka returns UNKNOWN_SERVER_ERROR"),
        new(
            ApiKey.IncrementalAlterConfigs,
            "an invalid operation",
            "Responses[2:configured]",
            "we reject an invalid request; Kafka returns UNKNOWN_SERVER_ERROR"
        ),
        new(ApiKey.DescribeConfigs, "", "flush.policy]", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "Configs.Count", OwnConfig),
        new(ApiKey.CreateTopics, "", "flush.policy]", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "key.partitioner]", OwnConfig),
        new(ApiKey.CreateTopics, "", "key.partitioner]", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "rocketmq.message.type]", OwnConfig),
        new(ApiKey.CreateTopics, "", "rocketmq.message.type]", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "[schema.", OwnConfig),
        new(ApiKey.CreateTopics, "", "schema.validation.", OwnConfig),
        new(ApiKey.CreateTopics, "", "Configs.Count", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "logcluster.", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[super.users]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[allow.everyone.if.no.acl.found]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[log.dir]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[node.id]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[process.roles]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[controller.listener.names]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[group.initial.rebalance.delay.ms]", OwnConfig),
        new(ApiKey.DescribeConfigs, "a broker", "[default.replication.factor#1].Value", "our default replicates topics"),
        new(ApiKey.DescribeConfigs, "a broker", "[offsets.retention.minutes", "by default, our offsets expire only under memory pressure"),
        new(ApiKey.DescribeConfigs, "a broker", "[broker.id]", "we do not derive broker.id from node.id"),
        new(ApiKey.DescribeConfigs, "a broker", "ReadOnly", "we read listeners and their security only at the start"),
        new(ApiKey.DescribeConfigs, "some keys of a broker", "[ssl.key.password].ReadOnly", "we read it only at the start"),
        new(
            ApiKey.DescribeConfigs,
            "the broker",
            "[log.retention.hours].Value",
            "after a dynamic change Kafka returns the default of a key that was set at the start"
        ),
        new(
            ApiKey.IncrementalAlterConfigs,
            "an invalid level",
            "ErrorMessage",
            "Kafka lists the valid levels in an order that changes with each start"
        ),
        new(
            ApiKey.Produce,
            "the same again",
            "LogAppendTimeMs",
            "Kafka returns an append time for a duplicate, although the topic uses CreateTime"
        ),
        new(
            ApiKey.Produce,
            "a partition that was added",
            "LogAppendTimeMs",
            "Kafka returns an append time for a duplicate, although the topic uses CreateTime"
        ),
        new(ApiKey.Produce, "two producers", "ErrorMessage", OwnMessage),
        new(ApiKey.Produce, "a partition that was not added", "ErrorMessage", OwnMessage),
        new(ApiKey.Produce, "the first record again, after the end", "", "we recognise the duplicate; Kafka asks the coordinator first"),
        new(
            ApiKey.InitProducerId,
            "another producer during a transaction, at once",
            "",
            "we wait until the transaction has ended, so that clients need no pause"
        ),
        new(ApiKey.InitProducerId, "the other producer, a moment later", "ProducerEpoch", "we served its first request already"),
        new(ApiKey.AddPartitionsToTxn, "no transaction", "", "we return an empty response; Kafka closes the connection"),
        new(ApiKey.WriteTxnMarkers, "markers for no partition", "Markers", "we return a result for every marker"),
        new(ApiKey.ListTransactions, "that take long", "TransactionStates", NoTransaction),
        new(ApiKey.ListTransactions, "of any duration", "TransactionStates", NoTransaction),
        new(ApiKey.ListTransactions, "by the pattern '\\Q", "", "our regular expressions have no quotation"),
        new(ApiKey.DescribeTransactions, "what was added", "Partitions[", "Kafka returns partitions in no particular order"),
        new(ApiKey.DescribeTransactions, "transactions of many kinds", "#1]", DescribedOnce),
        new(ApiKey.DescribeTransactions, "transactions of many kinds", "TransactionStates.Count", DescribedOnce),
        new(ApiKey.AlterPartitionReassignments, "nothing", "ErrorMessage", "we return null instead of an empty message"),
        new(ApiKey.ControllerRegistration, "Controller", "ErrorMessage", "we return null instead of an empty message"),
        new(ApiKey.AddRaftVoter, "", "ErrorMessage", "our message does not repeat the ids of the clusters"),
        new(ApiKey.RemoveRaftVoter, "", "ErrorMessage", "our message does not repeat the ids of the clusters"),
        new(ApiKey.Metadata, "Broker that creates", "-automatic]", "we wait for a topic that we create; Kafka lets the client retry"),
        new(ApiKey.DescribeCluster, "Controller", "EndpointType", "we name our type of endpoint when the request wants another"),
        new(ApiKey.UpdateRaftVoter, "Controller", "CurrentLeader", "we give no address to a node of another cluster"),
        new(ApiKey.CreateDelegationToken, "Envelope", "", NoAnonymousTokens),
        new(ApiKey.RenewDelegationToken, "Envelope", "", NoAnonymousTokens),
        new(ApiKey.ExpireDelegationToken, "Envelope", "", NoAnonymousTokens),
        new(ApiKey.DescribeDelegationToken, "Controller", "", NoAnonymousTokens),
        new(ApiKey.UnregisterController, "the active controller", "ErrorMessage", OwnWords),
        new(ApiKey.IncrementalAlterConfigs, "Broker of brokers", "Failed].ErrorMessage", "we give a message with the denial"),
        new(ApiKey.IncrementalAlterConfigs, "a session ", "ErrorMessage", NamedLimit),
        new(ApiKey.IncrementalAlterConfigs, "a heartbeat above", "ErrorMessage", NamedLimit),
        new(ApiKey.IncrementalAlterConfigs, "streams.", "ErrorMessage", OwnWords),
        new(ApiKey.IncrementalAlterConfigs, "errors.", "ErrorMessage", OwnWords),
        new(ApiKey.UpdateFeatures, "back to the former release, unsafely", "ErrorMessage", OwnWords),
        new(ApiKey.ConsumerGroupHeartbeat, "", "ErrorMessage", OwnWords),
        new(ApiKey.ConsumerGroupHeartbeat, "the former epoch without partitions", "", "Kafka fences a member for an unchanged retry"),
        new(ApiKey.ConsumerGroupHeartbeat, "an unknown group", "ErrorCode", JoinsAgain),
        new(
            ApiKey.ConsumerGroupHeartbeat,
            "the former epoch with its",
            "Assignment",
            "the member has missed a response, so we repeat its assignment"
        ),
        new(
            ApiKey.OffsetFetch,
            "consumer '', -1",
            "Groups[",
            "we take an empty member id without an epoch for no member, as a commit does"
        ),
        new(ApiKey.SyncGroup, "the classic member gets its part", "Assignment", OldestAssignment),
        new(ApiKey.DescribeGroups, "classic again", "MemberAssignment", OldestAssignment),
        new(ApiKey.ConsumerGroupHeartbeat, "a join without a list", "", ClearJoin),
        new(ApiKey.StreamsGroupHeartbeat, "a join without lists", "", ClearJoin),
        new(ApiKey.JoinGroup, "the instance is classic again", "MemberId", OwnMemberId),
        new(ApiKey.DescribeGroups, "classic again, without", "Members[", OwnMemberId),
        .. from part in new[] { "Leader", "Members", "SkipAssignment" }
        select new Rule(ApiKey.JoinGroup, "the instance is classic again", part, "we name a leader, which then watches the topics"),
        new(ApiKey.StreamsGroupHeartbeat, "", "ErrorMessage", OwnWords),
        new(ApiKey.StreamsGroupHeartbeat, "", "StatusDetail", OwnWords),
        new(ApiKey.StreamsGroupHeartbeat, "an unknown group", "ErrorCode", JoinsAgain),
        new(
            ApiKey.StreamsGroupHeartbeat,
            "",
            "EndpointInformationEpoch",
            "ours is an offset of the log, so that no new coordinator repeats one"
        ),
        .. from call in new[] { "the second member", "the first keeps", "the second hears" }
        select new Rule(
            ApiKey.StreamsGroupHeartbeat,
            call,
            "PartitionsByUserEndpoint",
            "we send the endpoints after every change of a member that has one"
        ),
        new(ApiKey.StreamsGroupTopologyDescriptionUpdate, "", "ErrorMessage", OwnWords),
        .. from key in new[] { "max.records.per.second", "ordering", "record.ttl.", "retry.backoff." }
        select new Rule(ApiKey.DescribeConfigs, "", $"[share.{key}", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "[share.isolation.level].Value", "by default, our share groups get no aborted records"),
        new(ApiKey.DescribeConfigs, "", "[consumption.", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "[amqp.", OwnConfig),
        new(ApiKey.DescribeConfigs, "", "[rocketmq.", OwnConfig),
        new(ApiKey.FindCoordinator, "a coordinator of", "ErrorMessage", OwnMessage),
        new(ApiKey.ShareGroupHeartbeat, "", "ErrorMessage", OwnWords),
        new(ApiKey.ShareGroupHeartbeat, "an unknown group", "ErrorCode", JoinsAgain),
        new(ApiKey.ShareGroupHeartbeat, "the ", "MemberEpoch", ResetHasEpoch),
        new(ApiKey.ShareGroupDescribe, "groups of several types", "Epoch", ResetHasEpoch),
        new(
            ApiKey.ShareAcknowledge,
            "a record that was never",
            "ErrorCode",
            "after a failover such a request is valid, but its lock is gone"
        ),
        new(ApiKey.ShareFetch, "nothing is left", "Responses", "we list each partition that the request names"),
        new(ApiKey.DescribeUserScramCredentials, "", "].Salt", "a tagged field of our own lets a tool set an unchanged password again"),
        new(ApiKey.DescribeShareGroupOffsets, "", "Notes", "a tagged field of our own counts the records by state"),
        .. from api in new[] { ApiKey.ReadShareGroupState, ApiKey.ReadShareGroupStateSummary }
        select new Rule(api, "", "].Notes", "our leaders load a new state before the first fetch, and add a tagged field of our own"),
        .. from api in new[]
        {
            ApiKey.ShareAcknowledge,
            ApiKey.InitializeShareGroupState,
            ApiKey.ReadShareGroupState,
            ApiKey.WriteShareGroupState,
            ApiKey.ReadShareGroupStateSummary,
            ApiKey.DeleteShareGroupState,
        }
        select new Rule(api, "", "ErrorMessage", "we send only the code"),
        .. from call in new[] { "no state", "an old leader epoch" }
        select new Rule(ApiKey.ReadShareGroupState, call, "StartOffset", "we send -1 with an error"),
        .. from api in new[] { ApiKey.ReadShareGroupState, ApiKey.ReadShareGroupStateSummary }
        select new Rule(api, "Broker", "Partitions[-1].StartOffset", "we send -1 with an error"),
        new(ApiKey.BrokerHeartbeat, "Controller", "ErrorCode", "we tell an unknown broker from one with a stale epoch"),
        new(ApiKey.AlterPartition, "Controller", "ErrorCode", "we check the broker also in a request without partitions"),
    ];

    public static string? ReasonFor(Call call, Difference difference) =>
        difference switch
        {
            _ when call.Api == ApiKey.DescribeUserScramCredentials && call.Name.StartsWith("Controller", StringComparison.Ordinal) =>
                "Kafka's controllers announce this API, but answer every caller with UNKNOWN_SERVER_ERROR",
            // No rule may hide that only one side denies.
            _ when $"{difference.Kafka}{difference.Own}".Contains("AuthorizationFailed", StringComparison.Ordinal) => null,
            { Own: "\"Cluster authorization failed.\"", Kafka: { } message }
                when message.StartsWith("\"Request ", StringComparison.Ordinal) => "Kafka's message repeats the whole request",
            { Own: "\"Group authorization failed.\"", Kafka: "null" } when call.Api == ApiKey.DescribeShareGroupOffsets =>
                "Kafka sends only the code",
            { Own: "InvalidRequest", Kafka: "NotCoordinator" } when difference.Path.Contains("Partitions[-1]", StringComparison.Ordinal) =>
                "we refuse a negative partition before we look for its coordinator",
            { Own: "ProducerFenced", Kafka: "InvalidTxnState" }
                when call.Name is "a commit after the timeout" or "commit in CompleteAbort, epoch before" =>
                "Kafka 4.4 terminates a Streams application whose transaction has timed out (KAFKA-20785)",
            { Path: "HeartbeatIntervalMs", Own: "1000", Kafka: not "0" } => "a member that waits for its assignment comes back sooner",
            _ => Array.Find(Rules, rule => rule.IsFor(call, difference))?.Reason,
        };

    private sealed record Rule(ApiKey Api, string Call, string Part, string Reason)
    {
        public bool IsFor(Call call, Difference difference) =>
            call.Api == Api
            && call.Name.StartsWith(Call, StringComparison.Ordinal)
            && difference.Path.Contains(Part, StringComparison.Ordinal);
    }
}
