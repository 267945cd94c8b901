using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>No request gives an internal topic another shape or other records, before it exists or afterwards.</summary>
public sealed class InternalTopicTests
{
    private const int Partitions = 7;
    private const sbyte TopicResource = 2;

    /// <summary>Each request that names a topic. It may succeed or fail.</summary>
    private static readonly Dictionary<ApiKey, Func<TestConnection, string, Task>> Attempts = new()
    {
        [ApiKey.Metadata] = (to, name) =>
            to.CallAsync(new MetadataRequest { Topics = [new() { Name = name }], AllowAutoTopicCreation = true }, 12),
        [ApiKey.CreateTopics] = async (to, name) =>
        {
            await to.CallAsync(CreateTopic(name.Replace('_', '.')), 7);
            await to.CallAsync(CreateTopic(name, Partitions, ("cleanup.policy", "compact,delete")), 7);
            await to.CallAsync(
                new CreateTopicsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = name,
                            NumPartitions = -1,
                            ReplicationFactor = -1,
                        },
                    ],
                },
                7
            );
        },
        [ApiKey.CreatePartitions] = (to, name) =>
            to.CallAsync(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = name,
                            Count = 9,
                            Assignments = null,
                        },
                    ],
                },
                3
            ),
        [ApiKey.AlterConfigs] = (to, name) =>
            to.CallAsync(
                new AlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = TopicResource,
                            ResourceName = name,
                            Configs = [],
                        },
                    ],
                },
                2
            ),
        [ApiKey.IncrementalAlterConfigs] = async (to, name) =>
        {
            await ChangePolicyAsync(to, name, operation: 0, "compact,delete");
            await ChangePolicyAsync(to, name, operation: 1, null);
            await ChangePolicyAsync(to, name, operation: 2, "delete");
            await ChangePolicyAsync(to, name, operation: 3, "compact");
        },
        [ApiKey.Produce] = (to, name) => to.ProduceAsync(name, Batches.Keyed(Batches.FirstTimestampMs, "key", "value")),
        [ApiKey.DeleteRecords] = (to, name) =>
            to.CallAsync(new DeleteRecordsRequest { Topics = [new() { Name = name, Partitions = [.. WholePartitions] }] }, 2),
        [ApiKey.AddPartitionsToTxn] = async (to, name) =>
        {
            var producer = await to.InitAsync("other");
            await to.CallAsync(TransactionRequests.Add(producer, 3, name, 0), 3);
            await to.CallAsync(TransactionRequests.End(producer), 3);
        },
        [ApiKey.Fetch] = (to, name) => to.CallAsync(Fetch(12, name, Uuid.Zero, 0), 12),
        [ApiKey.ListOffsets] = (to, name) =>
            to.CallAsync(
                new ListOffsetsRequest { ReplicaId = -1, Topics = [new() { Name = name, Partitions = [new() { Timestamp = -1 }] }] },
                7
            ),
        [ApiKey.OffsetForLeaderEpoch] = (to, name) =>
            to.CallAsync(new OffsetForLeaderEpochRequest { Topics = [new() { Topic = name, Partitions = [new()] }] }, 4),
        [ApiKey.DescribeConfigs] = (to, name) => SettingsAsync(to, name),
        [ApiKey.DescribeProducers] = (to, name) =>
            to.CallAsync(new DescribeProducersRequest { Topics = [new() { Name = name, PartitionIndexes = [0] }] }, 0),
        [ApiKey.DescribeTopicPartitions] = (to, name) =>
            to.CallAsync(new DescribeTopicPartitionsRequest { Topics = [new() { Name = name }] }, 0),
        [ApiKey.DescribeLogDirs] = (to, name) =>
            to.CallAsync(new DescribeLogDirsRequest { Topics = [new() { Topic = name, Partitions = [0] }] }, 4),
        [ApiKey.ElectLeaders] = (to, name) =>
            to.CallAsync(new ElectLeadersRequest { TopicPartitions = [new() { Topic = name, Partitions = [0] }] }, 2),
        [ApiKey.AlterPartitionReassignments] = (to, name) =>
            to.CallAsync(
                new AlterPartitionReassignmentsRequest { Topics = [new() { Name = name, Partitions = [new() { Replicas = [1] }] }] },
                0
            ),
        [ApiKey.ListPartitionReassignments] = (to, name) =>
            to.CallAsync(new ListPartitionReassignmentsRequest { Topics = [new() { Name = name, PartitionIndexes = [0] }] }, 0),
        [ApiKey.AlterReplicaLogDirs] = (to, name) =>
            to.CallAsync(
                new AlterReplicaLogDirsRequest { Dirs = [new() { Path = "/data", Topics = [new() { Name = name, Partitions = [0] }] }] },
                2
            ),
        [ApiKey.OffsetCommit] = (to, name) => to.CallAsync(GroupRequests.Commit("other", 8, name, Uuid.Zero, (0, 1)), 8),
        [ApiKey.OffsetFetch] = (to, name) =>
            to.CallAsync(new OffsetFetchRequest { GroupId = "other", Topics = [new() { Name = name, PartitionIndexes = [0] }] }, 7),
        [ApiKey.OffsetDelete] = (to, name) =>
            to.CallAsync(new OffsetDeleteRequest { GroupId = "other", Topics = [new() { Name = name, Partitions = [new()] }] }, 0),
        [ApiKey.TxnOffsetCommit] = async (to, name) =>
        {
            var producer = await to.InitAsync("other");
            await to.CallAsync(TransactionRequests.Commit(producer, "other", name, 1), 5);
            await to.CallAsync(TransactionRequests.End(producer), TransactionRequests.EndVersion);
        },
    };

    private static readonly (string Name, string Settings)[] Shapes =
    [
        ("__consumer_offsets", "compact 604800000"),
        ("__transaction_state", "compact 604800000"),
        ("__share_group_state", "delete -1"),
    ];

    public static TheoryData<ApiKey> Apis => new(Attempts.Keys);

    [Theory]
    [MemberData(nameof(Apis))]
    public void An_internal_topic_keeps_its_shape_and_its_records(ApiKey api)
    {
        using var broker = new TestBroker(
            ("log.dirs", "/data"),
            ("offsets.topic.num.partitions", $"{Partitions}"),
            ("transaction.state.log.num.partitions", $"{Partitions}"),
            ("share.coordinator.state.topic.num.partitions", $"{Partitions}")
        );
        broker.Run(async connection =>
        {
            await AttemptAsync();
            await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g");
            await connection.CommitAsync("g", "t", (0, 5));
            await connection.InitAsync("id");
            await Attempts[ApiKey.Metadata](connection, Shapes[^1].Name);
            await AttemptAsync();

            foreach (var (name, settings) in Shapes)
            {
                var topic = Assert.Single(
                    (await connection.CallAsync(new MetadataRequest { Topics = [new() { Name = name }] }, 12)).Topics
                );
                Assert.Equal((name, Partitions, settings), (name, topic.Partitions.Count, await SettingsAsync(connection, name)));
            }

            async Task AttemptAsync()
            {
                foreach (var (name, _) in Shapes)
                    await Attempts[api](connection, name);
            }
        });
        broker.Stop();
        broker.Start();
        broker.Run(async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            await connection.FindTransactionsAsync("id");
            Assert.EndsWith("5", Assert.Single(await connection.CommittedAsync("g")), StringComparison.Ordinal);
            Assert.Equal("Empty", await connection.StateAsync("id"));
        });
    }

    [Fact]
    public void A_change_that_would_lose_offsets_is_refused_with_its_reason()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            var refused = (await ChangePolicyAsync(connection, "__consumer_offsets", operation: 0, "delete")).Responses[0];
            Assert.Equal(ErrorCode.InvalidConfig, refused.ErrorCode);
            Assert.StartsWith("__consumer_offsets must have cleanup.policy=compact", refused.ErrorMessage, StringComparison.Ordinal);
            var request = new CreatePartitionsRequest
            {
                Topics =
                [
                    new()
                    {
                        Name = "__consumer_offsets",
                        Count = 60,
                        Assignments = null,
                    },
                ],
            };
            Assert.Equal(ErrorCode.InvalidPartitions, (await connection.CallAsync(request, 3)).Results[0].ErrorCode);
        });
    }

    private static IEnumerable<DeleteRecordsRequest.DeleteRecordsPartition> WholePartitions =>
        Enumerable
            .Range(0, Partitions)
            .Select(index => new DeleteRecordsRequest.DeleteRecordsPartition { PartitionIndex = index, Offset = -1 });

    private static Task<IncrementalAlterConfigsResponse> ChangePolicyAsync(
        TestConnection connection,
        string topic,
        sbyte operation,
        string? value
    )
    {
        var change = new IncrementalAlterConfigsRequest.AlterableConfig
        {
            Name = "cleanup.policy",
            ConfigOperation = operation,
            Value = value,
        };
        return connection.CallAsync(
            new IncrementalAlterConfigsRequest
            {
                Resources =
                [
                    new()
                    {
                        ResourceType = TopicResource,
                        ResourceName = topic,
                        Configs = [change],
                    },
                ],
            },
            1
        );
    }

    private static async Task<string> SettingsAsync(TestConnection connection, string topic)
    {
        var request = new DescribeConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = TopicResource,
                    ResourceName = topic,
                    ConfigurationKeys = ["cleanup.policy", "retention.ms"],
                },
            ],
        };
        return string.Join(' ', (await connection.CallAsync(request, 4)).Results[0].Configs.Select(config => config.Value));
    }
}
