using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>
/// Leader elections when brokers fail and return. The eligible leader replicas (KIP-966) are those that Kafka 4.3.1 wrote in the same
/// history.
/// </summary>
public sealed class ElectionTests
{
    private readonly ControllerFixture _fixture = new(
        ("leader.imbalance.check.interval.seconds", "10"),
        ("unclean.leader.election.interval.ms", "20000")
    );

    public ElectionTests()
    {
        for (var id = 1; id <= 3; id++)
            _fixture.Start(id);
    }

    private void TrackEligibleLeaders() =>
        _fixture.Apply(new FeatureLevelRecord { Name = ClusterView.EligibleLeaderReplicas, FeatureLevel = 1 });

    private void Configure(string topic, string key, string value) =>
        _fixture.Apply(
            new ConfigRecord
            {
                ResourceType = ConfigResource.TopicType,
                ResourceName = topic,
                Name = key,
                Value = value,
            }
        );

    private void Restart(int id, int incarnation, long previousEpoch) => _fixture.Start(id, incarnation, previousEpoch);

    private void PassWithHeartbeats(int ms, params int[] brokers)
    {
        for (var passedMs = 0; passedMs < ms; passedMs += 1_000)
        {
            _fixture.Pass(1_000);
            foreach (var broker in brokers)
                _fixture.Heartbeat(broker);
        }
    }

    private string Eligible(string topic) =>
        $"elr [{string.Join(",", _fixture.Partition(topic).EligibleLeaderReplicas)}] last "
        + $"[{string.Join(",", _fixture.Partition(topic).LastKnownEligibleLeaderReplicas)}]";

    [Fact]
    public void The_last_in_sync_replica_stays_in_the_isr_and_leads_when_it_returns()
    {
        _fixture.CreateAssigned("t", [1, 2]);
        _fixture.Fence(1);
        _fixture.Fence(2);
        Assert.Equal("-1 e2 [2]", _fixture.State("t"));
        _fixture.Heartbeat(1);
        Assert.Equal("-1 e2 [2]", _fixture.State("t"));
        _fixture.Heartbeat(2);
        Assert.Equal("2 e3 [2]", _fixture.State("t"));
    }

    [Fact]
    public void Any_active_replica_leads_where_unclean_elections_are_allowed()
    {
        _fixture.CreateAssigned("t", [1, 2]);
        _fixture.Alter("t", [1]);
        Configure("t", "unclean.leader.election.enable", "true");
        _fixture.Fence(1);
        Assert.Equal("2 e1 [2]", _fixture.State("t"));
        Assert.Equal(1, _fixture.Partition("t").LeaderRecoveryState);
    }

    [Fact]
    public void Partitions_without_a_leader_get_one_periodically()
    {
        _fixture.CreateAssigned("t", [1, 2]);
        _fixture.Alter("t", [1]);
        _fixture.Fence(1);
        PassWithHeartbeats(21_000, 2, 3);
        Assert.Equal("-1 e1 [1]", _fixture.State("t"));
        Configure("t", "unclean.leader.election.enable", "true");
        PassWithHeartbeats(21_000, 2, 3);
        Assert.Equal("2 e2 [2]", _fixture.State("t"));
    }

    [Fact]
    public void Leadership_returns_to_preferred_leaders_that_are_in_sync()
    {
        _fixture.CreateAssigned("t", [1, 2]);
        _fixture.Fence(1);
        _fixture.Heartbeat(1);
        PassWithHeartbeats(11_000, 1, 2, 3);
        Assert.Equal("2 e1 [2]", _fixture.State("t"));
        _fixture.Alter("t", [2, 1]);
        PassWithHeartbeats(11_000, 1, 2, 3);
        Assert.Equal("1 e2 [2,1]", _fixture.State("t"));
    }

    [Fact]
    public void Without_automatic_rebalancing_only_administrators_elect_preferred_leaders()
    {
        var fixture = new ControllerFixture(("leader.imbalance.check.interval.seconds", "1"), ("auto.leader.rebalance.enable", "false"));
        fixture.Start(1);
        fixture.Start(2);
        fixture.CreateAssigned("t", [1, 2]);
        fixture.Apply(
            new PartitionChangeRecord
            {
                TopicId = fixture.IdOf("t"),
                PartitionId = 0,
                Leader = 2,
            }
        );
        fixture.Pass(5_000);
        Assert.Equal(2, fixture.Partition("t").Leader.Value);
        Assert.Equal(
            ErrorCode.None,
            fixture.Run(fixture.Controller.ElectLeaders(new ElectLeadersRequest { TopicPartitions = null })).ErrorCode
        );
        Assert.Equal(1, fixture.Partition("t").Leader.Value);
    }

    [Fact]
    public void Rebalancing_many_leaders_takes_several_turns()
    {
        _fixture.CreateAssigned("t", [.. Enumerable.Repeat((int[])[1, 2], 2_500)]);
        _fixture.Fence(1);
        _fixture.Heartbeat(1);
        for (var index = 0; index < 2_500; index++)
            _fixture.Apply(
                new PartitionChangeRecord
                {
                    TopicId = _fixture.IdOf("t"),
                    PartitionId = index,
                    Isr = [1, 2],
                }
            );
        PassWithHeartbeats(11_000, 1, 2, 3);
        Assert.All(_fixture.Image.FindTopic("t")!.Partitions.Values, partition => Assert.Equal(1, partition.Leader.Value));
    }

    [Fact]
    public void A_replica_that_leaves_below_the_minimum_isr_stays_eligible_until_an_unclean_stop()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("u", [2, 3]);
        Configure("u", "min.insync.replicas", "2");
        _fixture.Fence(2);
        Assert.Equal(("3 e1 [3]", "elr [2] last []"), (_fixture.State("u"), Eligible("u")));
        Restart(2, incarnation: 2, previousEpoch: -1);
        Assert.Equal(("3 e1 [3]", "elr [] last [2]"), (_fixture.State("u"), Eligible("u")));
        _fixture.Alter("u", [2, 3]);
        Assert.Equal(("3 e1 [2,3]", "elr [] last []"), (_fixture.State("u"), Eligible("u")));
    }

    [Fact]
    public void An_eligible_replica_that_returns_first_leads_alone()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("u", [2, 3]);
        Configure("u", "min.insync.replicas", "2");
        _fixture.Fence(2);
        _fixture.Fence(3);
        Assert.Equal(("-1 e2 []", "elr [2,3] last [3]"), (_fixture.State("u"), Eligible("u")));
        _fixture.Heartbeat(2);
        Assert.Equal(("2 e3 [2]", "elr [3] last []"), (_fixture.State("u"), Eligible("u")));
        Assert.Equal(0, _fixture.Partition("u").LeaderRecoveryState);
    }

    [Fact]
    public void The_last_known_leader_recovers_when_every_complete_replica_is_lost()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("v", [2]);
        _fixture.Fence(2);
        Assert.Equal(("-1 e1 []", "elr [2] last [2]"), (_fixture.State("v"), Eligible("v")));
        Restart(2, incarnation: 2, previousEpoch: -1);
        Assert.Equal(("2 e2 [2]", "elr [] last []"), (_fixture.State("v"), Eligible("v")));
        Assert.Equal(1, _fixture.Partition("v").LeaderRecoveryState);
    }

    [Fact]
    public void The_last_leader_is_known_even_if_the_isr_became_empty_later()
    {
        _fixture.CreateAssigned("v", [2]);
        _fixture.Fence(2);
        Assert.Equal("-1 e1 [2]", _fixture.State("v"));
        TrackEligibleLeaders();
        var onAnotherDisk = ControllerFixture.Registration(2, incarnation: 2);
        onAnotherDisk.LogDirs = [ControllerFixture.DirectoryOf(2, 1)];
        Assert.Equal(ErrorCode.None, _fixture.Register(onAnotherDisk).ErrorCode);
        Assert.Equal(("-1 e1 []", "elr [] last [2]"), (_fixture.State("v"), Eligible("v")));
    }

    /// <summary>All brokers crash at once and return, one of them with a new disk. The other two still have all records.</summary>
    [Theory]
    [InlineData(1, 2, 3)]
    [InlineData(1, 3, 2)]
    [InlineData(2, 1, 3)]
    [InlineData(2, 3, 1)]
    [InlineData(3, 1, 2)]
    [InlineData(3, 2, 1)]
    public void A_broker_with_a_new_disk_never_leads_while_another_replica_has_the_records(params int[] startOrder)
    {
        foreach (var (leader, minInSync) in new[] { (1, "1"), (1, "2"), (3, "1"), (3, "2") })
        {
            var fixture = new ControllerFixture();
            fixture.Apply(new FeatureLevelRecord { Name = ClusterView.EligibleLeaderReplicas, FeatureLevel = 1 });
            for (var id = 1; id <= 3; id++)
                fixture.Start(id);
            fixture.CreateAssigned("t", [leader, 2, 4 - leader]);
            fixture.Apply(
                new ConfigRecord
                {
                    ResourceType = ConfigResource.TopicType,
                    ResourceName = "t",
                    Name = "min.insync.replicas",
                    Value = minInSync,
                }
            );
            fixture.Lead();
            foreach (var id in startOrder)
            {
                var registration = ControllerFixture.Registration(id, incarnation: 2);
                if (id == 3)
                    registration.LogDirs = [ControllerFixture.DirectoryOf(3, 1)];
                Assert.Equal(ErrorCode.None, fixture.Register(registration).ErrorCode);
                fixture.Heartbeat(id);
                if (id == 3)
                    fixture.Assign("t", 3, ControllerFixture.DirectoryOf(3, 1), 0);
            }

            Assert.Contains(fixture.Partition("t").Leader.Value, new[] { 1, 2 });
            fixture.Alter("t", [1, 2, 3], request => request.Topics[0].Partitions[0].LeaderRecoveryState = 0);
            Assert.Equal(3, fixture.Partition("t").InSyncReplicas.Length);
            Assert.Equal(ControllerFixture.DirectoryOf(3, 1), fixture.Partition("t").DirectoryOf(new NodeId(3)));
        }
    }

    /// <summary>
    /// The controller survives. If it fenced the brokers one after the other, each would take over from the one before, and only the last
    /// one could bring the partition back. Here that one has a new disk.
    /// </summary>
    [Theory]
    [InlineData(true, 100)]
    [InlineData(false, 900)]
    public void Brokers_that_die_together_are_fenced_together(bool breakConnections, int apartMs)
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("t", [1, 2, 3]);
        for (var id = 1; id <= 3; id++)
        {
            _fixture.Heartbeat(id);
            if (breakConnections)
                _fixture.Run(_fixture.Controller.BrokerDisconnected(new NodeId(id), _fixture.EpochOf(id)));
            _fixture.Pass(apartMs);
        }

        _fixture.Pass(breakConnections ? 400 : 7_000);
        Assert.Equal(("-1 e1 []", "elr [1,2,3] last [1]"), (_fixture.State("t"), Eligible("t")));
        ReplaceDisk(3);
        Restart(2, incarnation: 2, previousEpoch: -1);
        Assert.Equal("-1 e1 []", _fixture.State("t"));
        Restart(1, incarnation: 2, previousEpoch: -1);
        Assert.Equal("2 e2 [2]", _fixture.State("t"));
    }

    [Fact]
    public void A_leader_that_may_commit_alone_ends_the_eligibility_of_the_others()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("t", [1, 2, 3]);
        for (var id = 1; id <= 3; id++)
            _fixture.Run(_fixture.Controller.BrokerDisconnected(new NodeId(id), _fixture.EpochOf(id)));
        _fixture.Pass(600);
        _fixture.Heartbeat(2);
        Assert.Equal(("2 e2 [2]", "elr [] last []"), (_fixture.State("t"), Eligible("t")));
    }

    [Fact]
    public void Without_eligible_leader_replicas_the_last_leader_brings_the_partition_back()
    {
        _fixture.CreateAssigned("t", [2, 1, 3]);
        for (var id = 1; id <= 3; id++)
            _fixture.Run(_fixture.Controller.BrokerDisconnected(new NodeId(id), _fixture.EpochOf(id)));
        _fixture.Pass(600);
        Assert.Equal("-1 e1 [2]", _fixture.State("t"));
        _fixture.Heartbeat(1);
        _fixture.Heartbeat(2);
        Assert.Equal("2 e2 [2]", _fixture.State("t"));
    }

    /// <summary>It may only have been paused, and then it is the first to return.</summary>
    [Fact]
    public void Without_eligible_leader_replicas_the_one_heard_from_last_stays_in_sync()
    {
        _fixture.CreateAssigned("t", [1, 2]);
        _fixture.Heartbeat(1);
        _fixture.Pass(1_900);
        _fixture.Heartbeat(2);
        _fixture.Pass(7_200);
        Assert.Equal("-1 e1 [2]", _fixture.State("t"));
        _fixture.Heartbeat(2);
        Assert.Equal("2 e2 [2]", _fixture.State("t"));
    }

    [Fact]
    public void A_disconnected_broker_takes_over_only_if_no_other_can()
    {
        _fixture.CreateAssigned("t", [1, 2, 3]);
        _fixture.Run(_fixture.Controller.BrokerDisconnected(new NodeId(2), _fixture.EpochOf(2)));
        _fixture.Heartbeat(1, request => request.WantShutDown = true);
        Assert.Equal("3 e1 [2,3]", _fixture.State("t"));
    }

    [Fact]
    public void A_crashed_replica_is_no_candidate_once_a_live_leader_may_have_committed_more()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("t", [2, 3]);
        _fixture.Lead();
        Restart(3, incarnation: 2, previousEpoch: -1);
        Assert.Equal(("2 e0 [2]", "elr [] last [3]"), (_fixture.State("t"), Eligible("t")));
        _fixture.Heartbeat(2);
        Assert.Equal(("2 e0 [2]", "elr [] last []"), (_fixture.State("t"), Eligible("t")));
        ReplaceDisk(2);
        Assert.Equal(("-1 e1 []", "elr [] last [2]"), (_fixture.State("t"), Eligible("t")));
    }

    /// <summary>The leader may commit records as soon as it is unfenced, and die before its next heartbeat.</summary>
    [Theory]
    [InlineData(true, "2 e0 [2]")]
    [InlineData(false, "2 e1 [2]")]
    public void A_crashed_replica_is_no_candidate_once_the_leader_has_restarted(bool isClean, string state)
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("t", [2, 3]);
        _fixture.Lead();
        Restart(3, incarnation: 2, previousEpoch: -1);
        Assert.Equal(("2 e0 [2]", "elr [] last [3]"), (_fixture.State("t"), Eligible("t")));
        Restart(2, incarnation: 2, isClean ? _fixture.EpochOf(2) : -1);
        Assert.Equal((state, "elr [] last []"), (_fixture.State("t"), Eligible("t")));
    }

    [Fact]
    public void An_unclean_election_skips_a_broker_with_a_new_disk()
    {
        _fixture.CreateAssigned("t", [3, 2]);
        _fixture.Alter("t", [3]);
        ReplaceDisk(3);
        Assert.Equal("-1 e1 [3]", _fixture.State("t"));
        _fixture.Run(
            _fixture.Controller.ElectLeaders(new ElectLeadersRequest { ElectionType = RequestedElections.Unclean, TopicPartitions = null })
        );
        Assert.Equal("2 e2 [2]", _fixture.State("t"));
    }

    [Fact]
    public void An_unclean_election_restarts_a_partition_whose_disks_were_all_replaced()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("t", [3, 2]);
        ReplaceDisk(3);
        Assert.Equal("2 e1 [2]", _fixture.State("t"));
        ReplaceDisk(2);
        Assert.Equal("-1 e2 []", _fixture.State("t"));
        _fixture.Run(
            _fixture.Controller.ElectLeaders(new ElectLeadersRequest { ElectionType = RequestedElections.Unclean, TopicPartitions = null })
        );
        Assert.Equal("3 e3 [3]", _fixture.State("t"));
        Assert.Equal(ControllerFixture.DirectoryOf(3, 1), _fixture.Partition("t").DirectoryOf(new NodeId(3)));
    }

    /// <summary>
    /// The broker still has the log, but in another directory, and reports that. The other replica is stale and cannot take over.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_replica_leads_again_after_its_log_moved_to_another_directory(bool tracksEligibleLeaders)
    {
        if (tracksEligibleLeaders)
            TrackEligibleLeaders();
        _fixture.CreateAssigned("t", [3, 2]);
        _fixture.Alter("t", [3]);
        ReplaceDisk(3);
        Assert.Equal(NodeId.None, _fixture.Partition("t").Leader);
        _fixture.Assign("t", 3, DirectoryIds.Unassigned, 0);
        Assert.Equal(new NodeId(3), _fixture.Partition("t").Leader);
        _fixture.Assign("t", 3, ControllerFixture.DirectoryOf(3, 1), 0);
        Assert.Equal(ControllerFixture.DirectoryOf(3, 1), _fixture.Partition("t").DirectoryOf(new NodeId(3)));
    }

    private void ReplaceDisk(int id)
    {
        var registration = ControllerFixture.Registration(id, incarnation: 2);
        registration.LogDirs = [ControllerFixture.DirectoryOf(id, 1)];
        _fixture.Fence(id);
        Assert.Equal(ErrorCode.None, _fixture.Register(registration).ErrorCode);
        _fixture.Heartbeat(id);
        _fixture.Assign("t", id, ControllerFixture.DirectoryOf(id, 1), 0);
    }

    [Fact]
    public void A_clear_record_removes_eligible_leader_replicas()
    {
        TrackEligibleLeaders();
        _fixture.CreateAssigned("u", [2, 3]);
        Configure("u", "min.insync.replicas", "2");
        _fixture.Fence(2);
        var epoch = _fixture.Partition("u").PartitionEpoch;
        _fixture.Apply(new ClearElrRecord { TopicName = "u" });
        Assert.Equal(("elr [] last []", epoch + 1), (Eligible("u"), _fixture.Partition("u").PartitionEpoch));
        Assert.Empty(_fixture.Controller.Index.EligibleOf(new NodeId(2)));
    }

    [Fact]
    public void A_feature_is_raised_only_when_every_node_supports_it()
    {
        UpdateFeaturesResponse Update(short level, sbyte type) =>
            _fixture.Run(
                _fixture.Controller.UpdateFeatures(
                    new UpdateFeaturesRequest
                    {
                        FeatureUpdates =
                        [
                            new()
                            {
                                Feature = ClusterView.EligibleLeaderReplicas,
                                MaxVersionLevel = level,
                                UpgradeType = type,
                            },
                        ],
                    }
                )
            );
        UpdateFeaturesResponse Raise() => Update(1, type: 1);
        _fixture.Run(_fixture.Controller.Bootstrap());
        Assert.Equal(ErrorCode.None, Update(0, type: 2).ErrorCode);
        var request = ControllerFixture.Registration(4);
        request.Features.RemoveAll(feature => feature.Name == ClusterView.EligibleLeaderReplicas);
        Assert.Equal(ErrorCode.None, _fixture.Register(request).ErrorCode);
        Assert.Equal(ErrorCode.InvalidUpdateVersion, Raise().ErrorCode);
        Assert.Contains("Broker 4 does not support this feature", Raise().ErrorMessage, StringComparison.Ordinal);
        _fixture.Run(_fixture.Controller.UnregisterBroker(new UnregisterBrokerRequest { BrokerId = 4 }));
        Assert.Equal((ErrorCode.None, ErrorCode.None), (Raise().ErrorCode, Update(0, type: 2).ErrorCode));
        _fixture.Apply(
            new RegisterControllerRecord
            {
                ControllerId = 9,
                Features =
                [
                    new()
                    {
                        Name = ClusterView.EligibleLeaderReplicas,
                        MinSupportedVersion = 0,
                        MaxSupportedVersion = 0,
                    },
                ],
            }
        );
        Assert.Contains("Controller 9 only supports versions 0-0", Raise().ErrorMessage, StringComparison.Ordinal);
    }
}
