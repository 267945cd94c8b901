using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>A partition of brokers 1 and 2 is in doubt, and its topic allows unclean elections.</summary>
public sealed class ElectionByLogsTests
{
    private readonly ControllerFixture _fixture = new(("unclean.leader.election.enable", "true"));

    public ElectionByLogsTests()
    {
        _fixture.Run(_fixture.FirstDecision);
        _fixture.Start(1);
        _fixture.Start(2);
        _fixture.CreateAssigned("t", [1, 2]);
        _fixture.Fence(1);
        _fixture.Fence(2);
        foreach (var record in MetadataImageRecords.AfterMetadataLoss(_fixture.Image).ToList())
            _fixture.Apply(record);
        _fixture.Heartbeat(1);
    }

    [Fact]
    public void The_first_broker_that_returns_does_not_lead() => Assert.Equal(NodeId.None, _fixture.Partition("t").Leader);

    [Theory]
    [InlineData(3, 10, 3, 100, 2)]
    [InlineData(4, 10, 3, 100, 1)]
    [InlineData(3, 10, -1, 100, 2)] // All records of broker 2 were deleted.
    [InlineData(3, 120, -1, 100, 1)]
    [InlineData(3, 10, -1, 0, 1)] // Broker 2 has a new disk.
    public void The_most_complete_log_leads(int firstEpoch, long firstEnd, int secondEpoch, long secondEnd, int leader)
    {
        _fixture.Heartbeat(2);
        Assert.Equal(leader, Elect(End(1, firstEpoch, firstEnd), End(2, secondEpoch, secondEnd)));
    }

    [Fact]
    public void A_replica_whose_directory_is_offline_is_awaited_and_leads_when_it_reports()
    {
        var registration = ControllerFixture.Registration(2, incarnation: 2);
        registration.LogDirs = [ControllerFixture.DirectoryOf(2, index: 1)];
        _fixture.Register(registration);
        _fixture.Heartbeat(2);
        Assert.Equal(NodeId.None.Value, Elect(End(1, 3, 10)));
        Assert.Equal(2, Elect(End(1, 3, 10), End(2, 3, 100)));
    }

    [Fact]
    public void Empty_logs_on_new_disks_do_not_lead_by_themselves()
    {
        _fixture.Fence(1);
        foreach (var id in (int[])[1, 2])
        {
            var registration = ControllerFixture.Registration(id, incarnation: 2);
            registration.LogDirs = [ControllerFixture.DirectoryOf(id, index: 1)];
            _fixture.Register(registration);
            _fixture.Heartbeat(id);
        }

        Assert.Equal(NodeId.None.Value, Elect(End(1, -1, 0), End(2, -1, 0)));
    }

    [Fact]
    public void An_operator_ends_the_wait_and_the_best_log_that_is_there_leads()
    {
        _fixture.Heartbeat(2);
        Assert.Equal(NodeId.None.Value, Elect(End(2, 3, 100)));
        Assert.Equal(2, ElectAsOperator());
    }

    [Fact]
    public void An_operator_has_to_wait_for_the_first_survey() => Assert.Equal(NodeId.None.Value, ElectAsOperator());

    [Fact]
    public void An_operator_can_elect_an_empty_log_when_no_other_is_left()
    {
        _fixture.Fence(1);
        var registration = ControllerFixture.Registration(2, incarnation: 2);
        registration.LogDirs = [ControllerFixture.DirectoryOf(2, index: 1)];
        _fixture.Register(registration);
        _fixture.Heartbeat(2);
        Assert.Equal(NodeId.None.Value, Elect(End(2, -1, 0)));
        Assert.Equal(2, ElectAsOperator());
    }

    [Fact]
    public void An_operator_has_to_wait_until_a_broker_that_has_just_returned_is_surveyed()
    {
        Elect(End(1, 3, 10));
        _fixture.Heartbeat(2);
        Assert.Equal(NodeId.None.Value, ElectAsOperator());
        Assert.Equal(2, Elect(End(1, 3, 10), End(2, 3, 100)));
    }

    [Fact]
    public void A_report_does_not_count_after_its_broker_has_restarted()
    {
        _fixture.Heartbeat(2);
        var surveyed = _fixture.Image;
        _fixture.Fence(2);
        var registration = ControllerFixture.Registration(2, incarnation: 2);
        registration.LogDirs = [ControllerFixture.DirectoryOf(2, index: 1)];
        _fixture.Register(registration);
        _fixture.Heartbeat(2);
        _fixture.Run(_fixture.Controller.ElectByLogs(surveyed, [End(1, 3, 10), End(2, 3, 100)]));
        Assert.Equal(NodeId.None.Value, ElectAsOperator());
        Assert.Equal(1, Elect(End(1, 3, 10), End(2, -1, 0)));
    }

    private int ElectAsOperator()
    {
        _fixture.Run(_fixture.Controller.ElectLeaders(new() { ElectionType = 1, TopicPartitions = null }));
        return _fixture.Partition("t").Leader.Value;
    }

    private ReplicaLogEnd End(int broker, int epoch, long offset) => new(_fixture.IdOf("t"), 0, new(broker), new(epoch), offset);

    private int Elect(params ReplicaLogEnd[] ends)
    {
        _fixture.Run(_fixture.Controller.ElectByLogs(_fixture.Image, ends));
        return _fixture.Partition("t").Leader.Value;
    }
}
