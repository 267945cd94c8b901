using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>The last in-sync replica has crashed, in clusters with and without eligible leader replicas (ELR).</summary>
public sealed class CrashedReplicaTests
{
    private ControllerFixture _fixture = new();
    private int _incarnation;

    public static TheoryData<bool> WithAndWithoutElr => [true, false];

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void The_crashed_replica_waits_and_the_longer_log_leads(bool hasElr)
    {
        Crash(hasElr);
        Assert.Equal([1], _fixture.Controller.BrokersToSurvey().Select(broker => broker.Id.Value));
        Assert.Equal(-1, Elect(End(1, 10)));
        Assert.True(_fixture.Partition("t").IsInDoubt);
        Assert.Equal(-1, Elect(End(1, 10, isIntact: true)));
        Assert.Empty(_fixture.Controller.UncleanElectionsSince(0));

        _fixture.Heartbeat(2);

        Assert.Equal(2, Elect(End(1, 10), End(2, 20)));
        Assert.Empty(_fixture.Controller.BrokersToSurvey());
    }

    [Theory]
    [InlineData(true, 10, 2)]
    [InlineData(true, 30, 1)]
    [InlineData(false, 10, 2)]
    [InlineData(false, 30, 1)]
    public void A_running_replica_is_compared_and_the_election_counts_as_unclean(bool hasElr, long crashedEnd, int leader)
    {
        Crash(hasElr);
        _fixture.Heartbeat(2);
        Assert.Equal(-1, Elect(End(1, crashedEnd)));
        Assert.Equal(-1, Elect(End(2, 20, isIntact: true)));

        Assert.Equal(leader, Elect(End(1, crashedEnd), End(2, 20)));
        Assert.Equal([new(leader)], _fixture.Partition("t").InSyncReplicas.AsEnumerable());
        Assert.Single(_fixture.Controller.UncleanElectionsSince(0));
    }

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void An_intact_replica_leads_without_waiting(bool hasElr)
    {
        Crash(hasElr);
        Assert.Equal(1, Elect(End(1, 20, isIntact: true)));
        Assert.Equal(0, _fixture.Partition("t").LeaderRecoveryState);
        Assert.Empty(_fixture.Controller.UncleanElectionsSince(0));
    }

    /// <summary>All nodes die together, so the controller fences no broker before the last in-sync replica registers again.</summary>
    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void After_a_crash_of_all_replicas_the_longest_log_leads(bool hasElr)
    {
        Create(hasElr);
        _fixture.Run(_fixture.Controller.BrokerDisconnected(new(1), _fixture.EpochOf(1)));
        _fixture.Run(_fixture.Controller.BrokerDisconnected(new(2), _fixture.EpochOf(2)));
        _fixture.Pass(600);
        Start(2);
        Start(1);
        Assert.Equal(NodeId.None, _fixture.Partition("t").Leader);
        Assert.Equal(2, Elect(End(1, 10), End(2, 20)));
    }

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void A_stale_replica_does_not_replace_a_lost_disk_by_itself(bool hasElr)
    {
        Crash(hasElr, disk: 1);
        _fixture.Heartbeat(2);
        Assert.Equal(-1, Elect(End(1, 0), End(2, 20, isIntact: true)));
    }

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void An_operator_elects_the_best_log_that_is_available(bool hasElr)
    {
        Crash(hasElr);
        _fixture.Heartbeat(2);
        Elect(End(2, 20));
        _fixture.Run(_fixture.Controller.ElectLeaders(new() { ElectionType = 1, TopicPartitions = null }));
        Assert.Equal(2, _fixture.Partition("t").Leader.Value);
    }

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void A_crashed_replica_that_the_controller_cannot_reach_leads(bool hasElr)
    {
        Crash(hasElr);
        _fixture.Run(_fixture.Controller.ElectByLogs(_fixture.Image, [], unreachable: [new(1)]));
        Assert.Equal(1, _fixture.Partition("t").Leader.Value);
    }

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void The_wait_ends_if_a_replica_is_rolled_back_to_a_release_that_reports_no_logs(bool hasElr)
    {
        Crash(hasElr);
        Start(2, ReleaseLevel.V012);
        Assert.Equal(1, _fixture.Partition("t").Leader.Value);
    }

    [Theory]
    [MemberData(nameof(WithAndWithoutElr))]
    public void A_topic_that_allows_unclean_elections_does_not_wait_for_a_stopped_broker(bool hasElr)
    {
        _fixture = new(("unclean.leader.election.enable", "true"));
        Crash(hasElr);
        Assert.Equal(1, Elect(End(1, 10)));
    }

    [Theory]
    [InlineData(true, 2)]
    [InlineData(false, 1)]
    public void An_unclean_election_waits_for_a_running_replica_but_not_forever(bool reports, int leader)
    {
        _fixture = new(("unclean.leader.election.enable", "true"));
        Crash(hasElr: true);
        _fixture.Heartbeat(2);
        for (var survey = 1; survey < 10; survey++)
            Assert.Equal(-1, Elect(End(1, 10)));
        Assert.True(_fixture.Controller.ExpectsLogReports());
        Assert.Equal(leader, reports ? Elect(End(1, 10), End(2, 20)) : Elect(End(1, 10)));
    }

    [Theory]
    [InlineData(19, 2)]
    [InlineData(20, 2)]
    [InlineData(21, -1)]
    [InlineData(long.MaxValue, -1)]
    public void An_unopened_log_never_leads_and_is_replaced_only_by_one_that_is_as_long(long unopenedEnd, int leader)
    {
        Crash(hasElr: true);
        _fixture.Heartbeat(2);
        Assert.Equal(leader, Elect(End(1, unopenedEnd) with { IsDamaged = true, IsUnopened = true }, End(2, 20, isIntact: true)));
    }

    /// <summary>Brokers 1 and 3 may have committed records without broker 2, which left the ISR first.</summary>
    [Fact]
    public void The_last_leader_is_awaited_until_a_member_of_the_last_isr_has_certainly_reported()
    {
        Create(hasElr: true);
        Start(3);
        _fixture.CreateAssigned("u", [1, 2, 3]);
        var topicId = _fixture.IdOf("u");
        _fixture.Apply(
            new ConfigRecord
            {
                ResourceType = ConfigResource.TopicType,
                ResourceName = "u",
                Name = "min.insync.replicas",
                Value = "2",
            }
        );
        _fixture.Fence(1);
        _fixture.Apply(
            new PartitionChangeRecord
            {
                TopicId = topicId,
                PartitionId = 0,
                Leader = -1,
                Isr = [],
                EligibleLeaderReplicas = [1],
                LastKnownElr = [1, 3, 2],
            }
        );
        var second = End(2, 10, isIntact: true) with { TopicId = topicId };
        var third = End(3, 20) with { TopicId = topicId };

        Elect(second, third);
        Assert.Equal(NodeId.None, _fixture.Partition("u").Leader);
        Elect(second, third with { IsIntact = true });
        Assert.Equal(3, _fixture.Partition("u").Leader.Value);
        Assert.Empty(_fixture.Controller.UncleanElectionsSince(0));
    }

    private void Create(bool hasElr)
    {
        _fixture.Apply(FeatureLevels.RecordOfOwn((short)ReleaseLevel.V011, MetadataVersions.Newest));
        if (hasElr)
            _fixture.Apply(new FeatureLevelRecord { Name = ClusterView.EligibleLeaderReplicas, FeatureLevel = 1 });
        Start(1);
        Start(2);
        _fixture.CreateAssigned("t", [1, 2]);
    }

    /// <summary>Broker 2 stops, and then broker 1 crashes and returns.</summary>
    private void Crash(bool hasElr, int disk = 0)
    {
        Create(hasElr);
        _fixture.Fence(2);
        _fixture.Fence(1);
        Start(1, disk: disk);
    }

    private void Start(int id, ReleaseLevel release = ReleaseLevel.V013, int disk = 0)
    {
        var registration = ControllerFixture.Registration(id, ++_incarnation);
        registration.LogDirs = [ControllerFixture.DirectoryOf(id, disk)];
        registration.Features.RemoveAll(feature => feature.Name == SupportedFeatures.Own.Name);
        registration.Features.Add(new() { Name = SupportedFeatures.Own.Name, MaxSupportedVersion = (short)release });
        Assert.Equal(ErrorCode.None, _fixture.Register(registration).ErrorCode);
        _fixture.Heartbeat(id);
    }

    private ReplicaLogEnd End(int broker, long offset, bool isIntact = false) =>
        new(_fixture.IdOf("t"), 0, new(broker), new(offset == 0 ? -1 : 0), offset) { IsIntact = isIntact };

    private int Elect(params ReplicaLogEnd[] ends)
    {
        _fixture.Run(_fixture.Controller.ElectByLogs(_fixture.Image, ends));
        return _fixture.Partition("t").Leader.Value;
    }
}
