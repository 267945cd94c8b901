using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>The majority of the controllers is lost permanently, and the cluster continues from the metadata log of the last one.</summary>
public sealed class QuorumRecoveryTests
{
    private const string Metadata = "/data/__cluster_metadata-0";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_last_controller_goes_on_alone_and_the_others_join_it(bool isKilled)
    {
        using var cluster = BlankNodes.Create(3);
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(await cluster.CreateReplicatedAsync("kept"));
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("kept", Batches.Of("a"))).ErrorCode);
        });
        cluster.Kill(2);
        cluster.Kill(3);
        if (!isKilled)
            cluster.Stop(1);
        cluster.Kill(1);

        Assert.Contains("The controllers are 1, 2, 3.", Recover(cluster, isExecuted: false), StringComparison.Ordinal);
        Assert.Contains("Node 1 is the only controller now.", Recover(cluster, isExecuted: true), StringComparison.Ordinal);
        cluster.Start(1);
        cluster.WaitForVoters(1);
        cluster.Run(1, connection => connection.CreateTopicAsync("new"));

        // One node kept its records, the other has a new disk.
        cluster.Machine(2).Disk.DeleteDirectory(Metadata);
        cluster.Machine(3).Disk.DeleteDirectory("/data");
        cluster.Start(2);
        cluster.Start(3);
        cluster.WaitForVoters(1, 2, 3);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(3, "kept", 3);
            using var connection = await cluster.ConnectAsync((await cluster.DescribeAsync(3, "kept")).LeaderId);
            Assert.Equal(
                ["a"],
                Batches.ValuesOf((await connection.CallAsync(Fetch(12, "kept", Uuid.Zero, 0), version: 12)).Only().Records)
            );
        });
        Assert.Empty(cluster.Failures);
    }

    /// <summary>Brokers may still have records with the epochs and producer ids that only the lost controllers knew.</summary>
    [Fact]
    public void Epochs_and_producer_ids_go_on_far_above_those_of_the_lost_controllers()
    {
        using var cluster = BlankNodes.Create(3, ("metadata.log.max.record.bytes.between.snapshots", "200"));
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        cluster.Run(() => cluster.CreateReplicatedAsync("kept"));
        cluster.Kill(1);
        cluster.Run(() => cluster.UntilInSyncAsync(2, "kept", 2));
        var lost = Latest(cluster, 2);
        cluster.Kill(2);
        cluster.Kill(3);

        Recover(cluster, isExecuted: true);
        cluster.Start(1);
        cluster.WaitForVoters(1);
        var (epoch, producerId) = Latest(cluster, 1);
        Assert.InRange(epoch, lost.Epoch + 1_000, int.MaxValue);
        Assert.InRange(producerId, lost.ProducerId + 1_000_000, long.MaxValue);
        Assert.Empty(cluster.Failures);
    }

    /// <summary>Controller 1 still takes broker 4 for the leader, and both brokers for in sync.</summary>
    [Theory]
    [InlineData(5, 4, 5)]
    [InlineData(5, 5, 4)]
    [InlineData(2, 4, 2)]
    public void The_longest_log_leads_when_the_last_controller_was_behind(int longer, int first, int second)
    {
        using var cluster = LoseMajorityBehind(shorter: 4, longer);
        foreach (var id in (int[])[first, second])
        {
            cluster.Machine(id).Disk.DeleteDirectory(Metadata);
            cluster.Start(id);
            cluster.Run(() => cluster.Delay(TimeSpan.FromMinutes(1)));
        }

        cluster.Run(longer, async connection =>
        {
            await cluster.UntilInSyncAsync(longer, "t", 2);
            Assert.Equal(
                ["a", "b"],
                Batches.ValuesOf((await connection.CallAsync(Fetch(12, "t", Uuid.Zero, 0), version: 12)).Only().Records)
            );
        });
        Assert.Empty(cluster.Failures);
    }

    /// <summary>The operator continues without node 2.</summary>
    [Fact]
    public void A_replica_that_returns_late_keeps_the_records_that_it_truncates()
    {
        using var cluster = LoseMajorityBehind(shorter: 4, longer: 2);
        foreach (var id in (int[])[4, 2])
        {
            cluster.Machine(id).Disk.DeleteDirectory(Metadata);
            cluster.Start(id);
            cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(2)));
            cluster.Run(1, connection => connection.CallAsync(new ElectLeadersRequest { ElectionType = 1, TopicPartitions = null }, 2));
            cluster.Run(() => cluster.Delay(TimeSpan.FromMinutes(1)));
        }

        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.TruncatedRecordsSaved);
        Assert.Equal(
            ["b"],
            Batches.ValuesOf(new RecordData(cluster.Machine(2).Disk.ReadAllBytes("/data/t-0/00000000000000000001.log.truncated")))
        );
    }

    /// <summary>
    /// Controller 1 misses that one replica leaves the ISR, and the other one takes a record. Only controller 1 runs afterwards.
    /// </summary>
    private static TestCluster LoseMajorityBehind(int shorter, int longer)
    {
        var cluster = TestCluster.Unstarted(
            [ClusterNodes.BothRoles, ClusterNodes.BothRoles, ClusterNodes.BothRoles, ClusterNodes.BrokerRole, ClusterNodes.BrokerRole],
            ("controller.quorum.voters", ""),
            ("controller.quorum.bootstrap.servers", "node1:9093,node2:9093,node3:9093")
        );
        cluster.Overrides = id => [("controller.quorum.auto.join.enable", id <= 3 ? "true" : "false")];
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        cluster.Start(4);
        cluster.Start(5);
        cluster.Run(shorter, async connection =>
        {
            var create = CreateTopic("t", -1);
            (create.Topics[0].ReplicationFactor, create.Topics[0].Assignments) = (-1, [new() { BrokerIds = [shorter, longer] }]);
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(create, CreateTopicsVersion)).Topics[0].ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
        });
        cluster.Stop(1);
        cluster.Stop(shorter);
        cluster.Run(longer, async connection =>
        {
            await cluster.UntilLedByAnotherAsync(longer, "t", shorter);
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("b"))).ErrorCode);
        });
        foreach (var id in (int[])[2, 3, 5])
            cluster.Kill(id);
        Recover(cluster, isExecuted: true);
        cluster.Start(1);
        return cluster;
    }

    private static (int Epoch, long ProducerId) Latest(TestCluster cluster, int asked)
    {
        var latest = (0, 0L);
        cluster.Run(asked, async connection =>
        {
            var producer = await connection.CallAsync(new InitProducerIdRequest { TransactionalId = null }, version: 5);
            Assert.Equal(ErrorCode.None, producer.ErrorCode);
            latest = ((await cluster.DescribeAsync(asked, "kept")).LeaderEpoch, producer.ProducerId);
        });
        return latest;
    }

    [Fact]
    public void Controllers_of_the_configuration_are_recovered_by_changing_it()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(() => cluster.CreateReplicatedAsync("kept"));
        for (var id = 1; id <= 3; id++)
            cluster.Kill(id);
        Assert.Contains(
            "Set controller.quorum.voters to this controller alone",
            Assert.Throws<InvalidDataException>(() => Recover(cluster, isExecuted: true)).Message,
            StringComparison.Ordinal
        );
        cluster.Voters = "1@node1:9093";
        cluster.Start(1);
        cluster.Run(1, async connection => Assert.Equal(3, (await cluster.DescribeAsync(1, "kept")).ReplicaNodes.Count));
    }

    [Fact]
    public void A_running_node_and_a_damaged_log_are_refused()
    {
        using var cluster = BlankNodes.Create(3);
        cluster.StartAll();
        cluster.WaitForVoters(1, 2, 3);
        Assert.Contains(
            "stop the node first",
            Assert.Throws<IOException>(() => Recover(cluster, isExecuted: true)).Message,
            StringComparison.Ordinal
        );
        cluster.Stop(1);
        cluster.Machine(1).Disk.CorruptByte($"{Metadata}/00000000000000000000.log", 70, 0x55);
        Assert.Throws<InvalidDataException>(() => Recover(cluster, isExecuted: true));
        cluster.Machine(1).Disk.DeleteDirectory(Metadata);
        Assert.Contains(
            "has no metadata log",
            Assert.Throws<InvalidDataException>(() => Recover(cluster, isExecuted: true)).Message,
            StringComparison.Ordinal
        );
    }

    private static string Recover(TestCluster cluster, bool isExecuted) =>
        QuorumRecovery.Run(
            cluster.ConfigOf(1),
            cluster.Machine(1).Disk,
            "/",
            cluster.ClientTime.GetUtcNow().ToUnixTimeMilliseconds(),
            isExecuted
        );
}
