using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>Administration of three brokers through the controller.</summary>
public sealed class AdministrationTests
{
    private readonly ControllerFixture _fixture = new();

    public AdministrationTests()
    {
        for (var id = 1; id <= 3; id++)
            _fixture.Start(id);
    }

    private ClusterController Controller => _fixture.Controller;

    private TReply Run<TReply>(Decision<TReply> decision) => _fixture.Run(decision);

    private void CreateAssigned(string name, params int[] replicas) =>
        Assert.Equal(ErrorCode.None, _fixture.CreateAssigned(name, replicas));

    private PartitionImage Partition(string topic) => _fixture.Partition(topic);

    private static IEnumerable<int> Ids(IEnumerable<NodeId> nodes) => nodes.Select(node => node.Value);

    private ErrorCode Move(string topic, params int[]? replicas) =>
        Run(
            Controller.AlterPartitionReassignments(
                new AlterPartitionReassignmentsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = topic,
                            Partitions = [new() { PartitionIndex = 0, Replicas = replicas is null ? null : [.. replicas] }],
                        },
                    ],
                }
            )
        )
            .Responses[0]
            .Partitions[0]
            .ErrorCode;

    private ErrorCode Elect(string topic, sbyte type) =>
        Run(
            Controller.ElectLeaders(
                new ElectLeadersRequest { ElectionType = type, TopicPartitions = [new() { Topic = topic, Partitions = [0] }] }
            )
        )
            .ReplicaElectionResults[0]
            .PartitionResult[0]
            .ErrorCode;

    [Fact]
    public void New_partitions_get_as_many_replicas_as_the_others()
    {
        CreateAssigned("t", 1, 2);
        var grown = Run(
            Controller.CreatePartitions(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "t",
                            Count = 4,
                            Assignments = null,
                        },
                    ],
                }
            )
        );
        Assert.Equal(ErrorCode.None, grown.Results[0].ErrorCode);
        Assert.All(Controller.Image.FindTopic("t")!.Partitions.Values, partition => Assert.Equal(2, partition.Replicas.Distinct().Count()));
        var single = Run(
            Controller.CreatePartitions(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "t",
                            Count = 5,
                            Assignments = [new() { BrokerIds = [1] }],
                        },
                    ],
                }
            )
        );
        Assert.Equal(ErrorCode.InvalidReplicaAssignment, single.Results[0].ErrorCode);
    }

    [Fact]
    public void A_reassignment_keeps_the_old_replicas_until_the_new_ones_are_in_sync()
    {
        CreateAssigned("t", 1, 2);
        Assert.Equal(ErrorCode.None, Move("t", 2, 3));
        var moving = Partition("t");
        Assert.Equal([2, 3, 1], Ids(moving.Replicas));
        Assert.Equal([3], Ids(moving.AddingReplicas));
        Assert.Equal([1], Ids(moving.RemovingReplicas));
        var listed = Controller.ListPartitionReassignments(new ListPartitionReassignmentsRequest()).Reply;
        Assert.Equal([2, 3, 1], Assert.Single(Assert.Single(listed.Topics).Partitions).Replicas);
        Assert.Equal(ErrorCode.None, Move("t", null));
        Assert.Equal([2, 1], Ids(Partition("t").Replicas));
        Assert.Empty(Partition("t").AddingReplicas);
        Assert.Equal(ErrorCode.NoReassignmentInProgress, Move("t", null));
    }

    [Fact]
    public void The_preferred_leader_takes_over_when_it_is_in_sync()
    {
        CreateAssigned("t", 1, 2);
        Assert.Equal(ErrorCode.ElectionNotNeeded, Elect("t", 0));
        _fixture.Apply(
            new PartitionChangeRecord
            {
                TopicId = Controller.Image.FindTopic("t")!.Id,
                PartitionId = 0,
                Leader = 2,
                Isr = [2],
            }
        );
        Assert.Equal(ErrorCode.PreferredLeaderNotAvailable, Elect("t", 0));
        _fixture.Apply(
            new PartitionChangeRecord
            {
                TopicId = Controller.Image.FindTopic("t")!.Id,
                PartitionId = 0,
                Isr = [1, 2],
            }
        );
        Assert.Equal(ErrorCode.None, Elect("t", 0));
        Assert.Equal(1, Partition("t").Leader.Value);
    }

    [Fact]
    public void An_unclean_leader_is_alone_in_the_isr_and_recovers()
    {
        CreateAssigned("t", 1, 2);
        _fixture.Apply(
            new PartitionChangeRecord
            {
                TopicId = Controller.Image.FindTopic("t")!.Id,
                PartitionId = 0,
                Leader = -1,
                Isr = [1],
            }
        );
        _fixture.Apply(new FenceBrokerRecord { Id = 1 });
        Assert.Equal(ErrorCode.None, Elect("t", 1));
        var partition = Partition("t");
        Assert.Equal((2, 1), (partition.Leader.Value, partition.LeaderRecoveryState));
        Assert.Equal([2], Ids(partition.InSyncReplicas));
        Assert.Equal(ErrorCode.ElectionNotNeeded, Elect("t", 1));
    }

    [Fact]
    public void Only_a_stopped_broker_can_be_unregistered()
    {
        Assert.Equal(ErrorCode.InvalidRequest, Run(Controller.UnregisterBroker(new UnregisterBrokerRequest { BrokerId = 3 })).ErrorCode);
        _fixture.Fence(3);
        Assert.Equal(ErrorCode.None, Run(Controller.UnregisterBroker(new UnregisterBrokerRequest { BrokerId = 3 })).ErrorCode);
        Assert.DoesNotContain(new NodeId(3), Controller.Image.Brokers.Keys);
        Assert.Equal(
            ErrorCode.BrokerIdNotRegistered,
            Run(Controller.UnregisterBroker(new UnregisterBrokerRequest { BrokerId = 3 })).ErrorCode
        );
    }

    [Fact]
    public void A_setting_without_a_value_is_rejected()
    {
        CreateAssigned("t", 1);
        var altered = _fixture.Run(
            _fixture.Controller.AlterConfigs(
                new AlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = 2,
                            ResourceName = "t",
                            Configs = [new() { Name = "retention.ms", Value = null }],
                        },
                    ],
                }
            )
        );
        Assert.Equal(ErrorCode.InvalidRequest, altered.Responses[0].ErrorCode);
    }

    /// <summary>Each value is limited to 32 KB, so only many of them make a batch too large.</summary>
    [Fact]
    public void Settings_beyond_the_size_of_a_batch_are_rejected()
    {
        const string throttled = "leader.replication.throttled.replicas";
        const int topics = 150;
        var large = string.Join(',', Enumerable.Repeat("0:1", 8_000));
        var created = _fixture.Run(
            _fixture.Controller.CreateTopics(
                new CreateTopicsRequest
                {
                    Topics =
                    [
                        .. Enumerable
                            .Range(0, topics)
                            .Select(number => new CreateTopicsRequest.CreatableTopic
                            {
                                Name = $"t{number}",
                                NumPartitions = 1,
                                ReplicationFactor = 1,
                                Configs = [new() { Name = throttled, Value = large }],
                            }),
                    ],
                }
            )
        );
        Assert.Equal([ErrorCode.None, ErrorCode.PolicyViolation], created.Topics.Select(topic => topic.ErrorCode).Distinct());
        var altered = _fixture.Run(
            _fixture.Controller.AlterConfigs(
                new AlterConfigsRequest
                {
                    Resources =
                    [
                        .. Enumerable
                            .Range(0, topics)
                            .Select(number => new AlterConfigsRequest.AlterConfigsResource
                            {
                                ResourceType = 2,
                                ResourceName = $"t{number}",
                                Configs =
                                [
                                    new() { Name = throttled, Value = $"{large},0:2" },
                                    new() { Name = "follower.replication.throttled.replicas", Value = large },
                                ],
                            }),
                    ],
                }
            )
        );
        Assert.Equal(
            [ErrorCode.None, ErrorCode.PolicyViolation, ErrorCode.UnknownTopicOrPartition],
            altered.Responses.Select(response => response.ErrorCode).Distinct()
        );
    }

    [Fact]
    public void Topics_beyond_the_partition_limit_of_a_request_are_not_placed()
    {
        var request = new CreateTopicsRequest { ValidateOnly = true };
        for (var number = 0; number < 200; number++)
            request.Topics.Add(
                new()
                {
                    Name = $"large{number}",
                    NumPartitions = 10_000,
                    ReplicationFactor = 1,
                }
            );
        var bytesBefore = GC.GetAllocatedBytesForCurrentThread();

        var created = _fixture.Run(_fixture.Controller.CreateTopics(request));

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - bytesBefore, 1_000_000, 50_000_000);
        Assert.Equal(ErrorCode.None, created.Topics[0].ErrorCode);
        Assert.All(created.Topics.Skip(1), topic => Assert.Equal(ErrorCode.PolicyViolation, topic.ErrorCode));
    }

    [Fact]
    public void Only_changed_settings_are_written()
    {
        CreateAssigned("t", 1);
        Decision<AlterConfigsResponse> Replace(params (string Key, string Value)[] values) =>
            Controller.AlterConfigs(
                new AlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = ConfigResource.TopicType,
                            ResourceName = "t",
                            Configs =
                            [
                                .. values.Select(value => new AlterConfigsRequest.AlterableConfig
                                {
                                    Name = value.Key,
                                    Value = value.Value,
                                }),
                            ],
                        },
                    ],
                }
            );

        var first = Replace(("flush.ms", "1"), ("retention.ms", "2"));
        Assert.Equal(2, first.Records.Count);
        Run(first);
        Assert.Empty(Replace(("flush.ms", "1"), ("retention.ms", "2")).Records);
        Assert.Single(Replace(("flush.ms", "1")).Records);
        Run(Replace());
        Assert.Empty(Controller.Image.ConfigsOf(ConfigResource.Topic("t")));
    }

    [Fact]
    public void An_appended_list_must_fit_into_a_record()
    {
        CreateAssigned("t", 1);
        Decision<IncrementalAlterConfigsResponse> Append(int from) =>
            Controller.AlterConfigs(
                new IncrementalAlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = ConfigResource.TopicType,
                            ResourceName = "t",
                            Configs =
                            [
                                new()
                                {
                                    Name = "leader.replication.throttled.replicas",
                                    ConfigOperation = 2,
                                    Value = string.Join(',', Enumerable.Range(from, 2_500).Select(partition => $"{partition}:1")),
                                },
                            ],
                        },
                    ],
                }
            );

        Run(Append(10_000));
        var rejected = Append(20_000);
        Assert.Empty(rejected.Records);
        Assert.Equal(ErrorCode.InvalidConfig, rejected.Reply.Responses[0].ErrorCode);
    }

    [Fact]
    public void A_topic_named_by_id_and_by_name_is_not_deleted()
    {
        CreateAssigned("t", 1);
        var id = Controller.Image.FindTopic("t")!.Id;
        var deleted = Run(Controller.DeleteTopics(new DeleteTopicsRequest { Topics = [new() { TopicId = id }, new() { Name = "t" }] }));
        Assert.All(deleted.Responses, response => Assert.Equal(ErrorCode.InvalidRequest, response.ErrorCode));
        Assert.NotNull(Controller.Image.FindTopic("t"));
    }

    [Theory]
    [InlineData("consumer.session.timeout.ms", "5000", "consumer.session.timeout.ms must be greater than or equal to")]
    [InlineData("consumer.heartbeat.interval.ms", "99999999", "consumer.heartbeat.interval.ms must be less than or equal to")]
    public void Group_values_stay_within_the_limits_of_the_broker(string key, string value, string message) =>
        Assert.StartsWith(message, GroupConfigs.Validate(NodeConfig.Defaults, [KeyValuePair.Create(key, value)]), StringComparison.Ordinal);
}
