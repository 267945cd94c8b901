using System.Text;
using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>The level of <c>logcluster.version</c> in a cluster that Apache Kafka or a release before 0.11.0 created.</summary>
public sealed class MigrationLevelTests
{
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(15);

    private static RegisterBrokerRecord KafkaBroker =>
        new()
        {
            BrokerId = 9,
            Fenced = true,
            CordonedLogDirs = [],
        };

    [Fact]
    public void Gated_features_name_the_Kafka_broker_and_work_once_it_is_removed()
    {
        using var cluster = BackedUpCluster.WithBackup(1);
        StopAndAppend(cluster, 1, MetadataLogs.OwnLevel(0), KafkaBroker);
        var before = cluster.KeysWith("");
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await cluster.Delay(SettleTime);
            var opening = cluster.OpenAmqp10Async(1);
            Assert.Equal("Close amqp:not-allowed", await opening.ErrorAsync());
            string[] errors =
            [
                opening.Exception!.Message,
                (await cluster.StatusAsync()).Problem,
                (await connection.TryAsync(RpcCalls.StartBackup)).ErrorMessage,
                (await connection.TryAsync(RpcCalls.StartRestore, BackedUpCluster.Everything())).ErrorMessage,
                await SetLimitAsync(connection),
            ];
            Assert.All(errors, error => Assert.Contains("broker 9 runs Apache Kafka; migrate it", error, StringComparison.Ordinal));
            Assert.Equal(before, cluster.KeysWith(""));

            await connection.CallAsync(new UnregisterBrokerRequest { BrokerId = 9 }, version: 0);

            await cluster.BackUpAsync();
            await cluster.OpenAmqp10Async(1);
            Assert.Empty(await SetLimitAsync(connection));
            var extensions = (await new TestRpc(connection).CallAsync(RpcCalls.DescribeMetadataExtensions, new())).Response;
            Assert.True(extensions is { Level: (short)ReleaseLevel.V011, CatalogEntryCount: 1, HasBackup: true });
            var key = await new TestRpc(connection).CallAsync(RpcCalls.AlterAccessKey, new() { Secret = "requires level 3" });
            Assert.Contains("logctl cluster finalize", key.Error?.Message, StringComparison.Ordinal);
            using var admin = cluster.OpenAdmin(1);
            var metadata = (await MigrationCheck.RunAsync(admin)).Single(check => check.Area == "metadata");
            Assert.Equal([new Finding.CatalogDropped(1, 0)], metadata.Warnings);
            Assert.Equal([new Finding.BackupEnds()], metadata.Problems);
        });
        Assert.Empty(cluster.Failures);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_level_waits_for_a_voter_that_is_not_known_to_run_LogCluster(bool controllersRegister)
    {
        using var cluster = new TestCluster(["broker,controller", "controller", "controller"]);
        var version = (short)(MetadataVersions.ControllerRegistration - (controllersRegister ? 0 : 1));
        IMetadataRecord voter = controllersRegister
            ? new RegisterControllerRecord { ControllerId = 3 }
            : new UnregisterControllerRecord { ControllerId = 3 };
        StopAndAppend(cluster, 3, voter, MetadataLogs.OwnLevel(0, version));
        cluster.World.RunUntil(Task.WhenAll(cluster.Begin(1), cluster.Begin(2)), 4 * SettleTime, "The start");
        cluster.World.RunFor(SettleTime);
        Assert.Contains("a controller may still run Apache Kafka", cluster.Image.FindObstacle(ReleaseLevel.V011), StringComparison.Ordinal);
        var features = cluster.Image.Features;

        cluster.Start(3);
        cluster.World.RunFor(SettleTime);

        Assert.Equal((short)ReleaseLevel.V011, cluster.Image.OwnLevel);
        Assert.Equal(features, cluster.Image.Features);
        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.ReleaseLevelRaised);
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_backup_does_not_start_after_a_broker_has_returned_to_Kafka()
    {
        using var cluster = BackedUpCluster.WithBackup(1);
        StopAndAppend(cluster, 1, KafkaBroker);
        cluster.Start(1);
        cluster.Run(1, async connection =>
            Assert.Contains("runs Apache Kafka", (await connection.TryAsync(RpcCalls.StartBackup)).ErrorMessage, StringComparison.Ordinal)
        );
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_stopped_cluster_of_an_older_release_converts_its_permissions_despite_crashes(short level)
    {
        using var cluster = new TestCluster(["broker,controller", "broker,controller", "controller", "broker"]);
        Acl[] acls =
        [
            AclRequests.Allow(AclOperation.Describe, Resource.Topic("amqp:/:"), "shop"),
            AclRequests.Allow(AclOperation.Read, Resource.Topic("amqp:/:jobs"), "shop"),
            AclRequests.Allow(AclOperation.Read, Resource.Topic("orders"), "shop"),
        ];
        int[] ids = [1, 2, 3, 4];
        StopAndAppend(
            cluster,
            ids.Length,
            [MetadataLogs.OwnLevel(level), .. acls.Select((acl, index) => AclImage.RecordOf(new(1_000 + (ulong)index), acl))]
        );

        // Each start runs a little longer, so that the crashes cover the election, the conversion and its replication.
        for (var runMs = 1; runMs < 3_000; runMs += 1 + (runMs / 2))
        {
            foreach (var id in ids)
                _ = cluster.Begin(id);
            cluster.World.RunFor(TimeSpan.FromMilliseconds(runMs));
            Array.ForEach(ids, id => cluster.Kill(id));
        }

        cluster.World.RunUntil(Task.WhenAll(ids.Select(cluster.Begin)), 4 * SettleTime, "The start");
        cluster.World.RunFor(SettleTime);

        Assert.Equal((short)ReleaseLevel.V011, cluster.Image.OwnLevel);
        Assert.Equal([acls[^1]], cluster.Image.Acls.ById.Values);
        Assert.Equal(["^jobs$", "^$", "^$"], cluster.Image.Acls.Catalog.Find(new(CatalogKind.Permission, "shop", "/"))!.Values);
        cluster.Run(4, connection => connection.CreateTopicAsync("t"));
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_cluster_at_level_1_opens_without_a_lost_node()
    {
        using var cluster = TestCluster.Combined(3);
        StopAndAppend(cluster, 3, MetadataLogs.OwnLevel(1));

        cluster.World.RunUntil(Task.WhenAll(cluster.Begin(1), cluster.Begin(2)), 4 * SettleTime, "The start");

        Assert.Equal((short)ReleaseLevel.V011, cluster.Image.OwnLevel);
        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.ReleaseLevelRaised);
    }

    /// <summary>Changes the catalog, and returns the response body, which is empty after a success.</summary>
    private static async Task<string> SetLimitAsync(TestConnection connection)
    {
        var call = new HttpCall
        {
            Method = "PUT",
            Target = "vhost-limits/%2F/max-queues",
            Body = """{"value":1}"""u8.ToArray(),
        };
        return Encoding.UTF8.GetString((await new TestRpc(connection).CallAsync(RpcCalls.ChangeAmqp, call)).Response!.Body.Span);
    }

    private static void StopAndAppend(TestCluster cluster, int count, params IMetadataRecord[] records)
    {
        cluster.World.RunFor(SettleTime);
        foreach (var id in Enumerable.Range(1, count))
        {
            cluster.Kill(id);
            foreach (var record in records)
                StoppedMetadataLog.Append(cluster.Machine(id), record);
        }
    }
}
