using LogCluster.Admin.Connections;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Admin operations on partitions whose high watermark cannot advance.</summary>
public sealed class BelowMinIsrTests : IDisposable
{
    private readonly Trial _trial = new([1, 2], [("min.insync.replicas", "2"), ("offsets.topic.replication.factor", "2")]);

    private TestCluster Cluster => _trial.Cluster;

    public void Dispose() => _trial.Dispose();

    [Fact]
    public void A_listing_reports_the_groups_of_a_stalled_coordinator_as_missing() => Cluster.Run(1, async connection =>
        {
            var offsets = Requests.CreateTopic(CoordinatorKind.GroupTopic, partitions: -1);
            (offsets.Topics[0].ReplicationFactor, offsets.Topics[0].Assignments) = (-1, [new() { BrokerIds = [1, 2] }]);
            await connection.CallAsync(offsets, Requests.CreateTopicsVersion);
            await _trial.WaitAsync(2);
            Cluster.Kill(2);
            var commit = new OffsetCommitRequest { GroupId = "g", Topics = [new() { Name = Trial.Topic, Partitions = [new()] }] };
            await connection.CallAsync(commit, 8);

            using var admin = Cluster.OpenAdmin(1);
            var (_, gaps) = await admin.Cluster.WithGapsAsync(admin.Groups.ListAsync);
            Assert.Equal([new(OfflineKind.GroupCoordinator, "broker 1")], gaps.OfflineStates);
        });
}
