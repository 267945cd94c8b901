using LogCluster.Protocol;

namespace LogCluster.Comparison.Scenarios;

/// <summary>All calls in their order, and the properties of both brokers.</summary>
internal static class AllCalls
{
    /// <summary>
    /// Properties besides those of the script <c>cluster</c>. They change responses only because the broker returns them.
    /// </summary>
    public static IReadOnlyList<string> Properties { get; } =
    [
        "num.partitions=2",
        "log.retention.hours=100",
        "auto.create.topics.enable=false",
        "group.initial.rebalance.delay.ms=0",
        "group.consumer.assignment.interval.ms=0",
        "group.streams.assignment.interval.ms=0",
        "group.share.assignment.interval.ms=0",
        "share.coordinator.state.topic.num.partitions=2",
        "group.streams.initial.rebalance.delay.ms=0",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms=100",
    ];

    public static IReadOnlyList<Call> Make()
    {
        var calls = new CallList();
        ClusterCalls.Add(calls);
        CreateTopicsCalls.Add(calls);
        CreatePartitionsCalls.Add(calls);
        MetadataCalls.Add(calls);
        DescribeTopicPartitionsCalls.Add(calls);
        TopicConfigCalls.Add(calls);
        BrokerConfigCalls.Add(calls);
        OtherConfigCalls.Add(calls);
        RecordCalls.Add(calls);
        FetchCalls.Add(calls);
        ReplicaCalls.Add(calls);
        BrokerNodeExtensions.Add(calls);
        GroupMemberCalls.Add(calls);
        StaticMemberCalls.Add(calls);
        GroupOffsetCalls.Add(calls);
        GroupAdminCalls.Add(calls);
        TransactionCalls.Add(calls);
        TransactionEndCalls.Add(calls);
        TransactionRecordCalls.Add(calls);
        TransactionOffsetCalls.Add(calls);
        TransactionAdminCalls.Add(calls);
        ConsumerGroupCalls.Add(calls);
        StreamsGroupCalls.Add(calls);
        ShareGroupCalls.Add(calls);
        DeleteTopicsCalls.Add(calls);
        QuotaCalls.Add(calls);
        return calls.Calls;
    }

    /// <summary>A part of <see cref="Make"/>, after calls that let the coordinators start.</summary>
    public static IReadOnlyList<Call> MakeOfGroups()
    {
        var calls = new CallList();
        calls.Add("of a group", 4, new FindCoordinatorRequest { CoordinatorKeys = ["g"] });
        calls.Add("of a transaction", 4, new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = ["t"] });
        calls.Pause();
        calls.Add("once they are loaded", 5, GroupRequests.List());
        ConsumerGroupCalls.Add(calls);
        StreamsGroupCalls.Add(calls);
        QuotaCalls.Add(calls);
        return calls.Calls;
    }
}
