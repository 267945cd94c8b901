using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Support.AclRequests;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Tiering;

/// <summary>Brokers rely only on an object store that has the cluster's marker.</summary>
public sealed class StoreIdentityTests
{
    private const string IdKey = "logcluster.remote.log.storage.id";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_wrong_prefix_pauses_everything_except_total_retention(bool hasId)
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        var before = cluster.Bucket.Objects.Keys.ToList();
        cluster.Stop(1);
        if (!hasId)
        {
            // Kafka writes neither an id nor a marker.
            StoppedMetadataLog.Append(cluster.Machine(1), ConfigResource.AllBrokers.ToRecord(IdKey, null));
            cluster.Bucket.Markers.Clear();
        }

        Start(cluster, 1, "typo");
        cluster.Run(async () =>
        {
            await cluster.UntilAsync(() => cluster.StoreProblemOf(1).Contains("adopt-store 1", StringComparison.Ordinal), seconds: 3);
            await cluster.FillAsync(40, 60);
            await cluster.AlterAsync(ConfigResource.Topic(Name), ("retention.bytes", "18000"));
            await cluster.Delay(TimeSpan.FromSeconds(20));
        });
        Assert.Equal((20, 36), (cluster.LogOf(1).LogStartOffset, cluster.LogOf(1).LocalStartOffset));
        Assert.Equal(before, cluster.Bucket.Objects.Keys);

        Restart(cluster, 1, "prefix");
        cluster.Run(async () =>
        {
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 56 && cluster.SegmentCount() == 9);
            Assert.Equal(ValuesOf(20, 60), await cluster.ReadAsync(20));
        });
    }

    [Fact]
    public void Brokers_that_do_not_share_their_store_keep_their_segments()
    {
        using var cluster = Create(3);
        int[] nodes = [1, 2, 3];
        foreach (var node in nodes)
            Restart(cluster, node, $"own{node}");
        cluster.Run(async () =>
        {
            await cluster.CreateTieredAsync();
            await cluster.UntilAsync(() => nodes.Count(node => cluster.StoreProblemOf(node) != "") == 2);
            await RequestAdoptionAsync(cluster, cluster.Leader());
            await cluster.FillAsync(0, 40);
            await cluster.Delay(TimeSpan.FromSeconds(20));
        });
        Assert.All(nodes, node => Assert.Equal(node == cluster.Leader() ? 36 : 0, cluster.LogOf(node).LocalStartOffset));
        cluster.Stop(cluster.Leader());
        cluster.Run(async () => Assert.Equal(ValuesOf(0, 40), await cluster.ReadAsync()));
    }

    [Fact]
    public void An_expired_marker_is_rewritten_if_the_newest_segment_exists()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        var marker = Assert.Single(cluster.Bucket.Markers.Keys);
        cluster.Bucket.Markers.Clear();
        cluster.Bucket.Expire(3);
        cluster.Run(() => cluster.UntilAsync(() => cluster.Bucket.Markers.ContainsKey(marker)));
    }

    [Fact]
    public void An_upload_to_a_store_that_was_replaced_since_the_last_check_does_not_count()
    {
        using var cluster = Create(1, ("remote.log.manager.task.interval.ms", "30000"));
        cluster.FillAndOffload(1);
        cluster.Bucket.Markers.Clear();
        cluster.Bucket.Objects.Clear();
        cluster.Run(async () =>
        {
            await cluster.FillAsync(40, 60);
            await cluster.Delay(TimeSpan.FromSeconds(60));
        });
        Assert.Equal(36, cluster.LogOf(1).LocalStartOffset);
    }

    [Fact]
    public void The_id_survives_another_id_and_a_replacement_of_all_settings()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        var id = cluster.Image.ConfigsOf(ConfigResource.AllBrokers)[IdKey];
        cluster.Run(1, async connection =>
        {
            Assert.Equal(ErrorCode.InvalidConfig, await cluster.AlterAsync(ConfigResource.AllBrokers, (IdKey, "other")));
            var request = new AlterConfigsRequest { Resources = [new() { ResourceType = ConfigResource.BrokerType }] };
            request.Resources[0].Configs.Add(new() { Name = "min.insync.replicas", Value = "1" });
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 2)).Responses[0].ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(2));
        });
        Assert.Equal(id, cluster.Image.ConfigsOf(ConfigResource.AllBrokers)[IdKey]);
    }

    [Theory]
    [InlineData(AclOperation.ClusterAction, ErrorCode.None)]
    [InlineData(AclOperation.Describe, ErrorCode.ClusterAuthorizationFailed)]
    public void The_permission_of_a_broker_is_enough_to_set_the_id_but_nothing_else(AclOperation granted, ErrorCode expected)
    {
        using var cluster = Create(1, Open);
        cluster.Run(1, async connection =>
        {
            await cluster.CreateTieredAsync();
            await connection.AddAclsAsync([Allow(granted, Resource.Cluster, "ANONYMOUS")]);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(expected, await cluster.AlterAsync(ConfigResource.AllBrokers, (IdKey, "adopt:1")));
            Assert.Equal(
                ErrorCode.ClusterAuthorizationFailed,
                await cluster.AlterAsync(ConfigResource.AllBrokers, (IdKey, "adopt:1"), ("log.retention.ms", "1"))
            );
        });
    }

    [Theory]
    [InlineData(BucketFault.Refuses)]
    [InlineData(BucketFault.Hangs)]
    public void An_unusable_store_is_reported_before_any_topic_is_tiered(BucketFault fault)
    {
        using var cluster = Create(1);
        cluster.Bucket.Faults = (_, _) => fault;
        Restart(cluster, 1, "prefix");
        cluster.Run(() => cluster.UntilAsync(() => cluster.StoreProblemOf(1) != "", seconds: 11));
        cluster.Bucket.Faults = (_, _) => BucketFault.None;
        cluster.Run(() => cluster.UntilAsync(() => cluster.StoreProblemOf(1) == ""));
        Assert.DoesNotContain(IdKey, cluster.Image.ConfigsOf(ConfigResource.AllBrokers).Keys);
    }

    [Fact]
    public void An_abandoned_store_does_not_get_the_marker_of_an_adopted_store()
    {
        using var cluster = Create(3);
        cluster.FillAndOffload(1, 2, 3);
        var (leader, adopter) = (cluster.Leader(), (cluster.Leader() % 3) + 1);
        Restart(cluster, adopter, "unmounted");
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(leader, Name, 3);
            await RequestAdoptionAsync(cluster, adopter);
            await cluster.FillAsync(40, 60);
            await cluster.Delay(TimeSpan.FromSeconds(20));
        });
        var marker = Assert.Single(cluster.Bucket.Markers.Keys, key => key.EndsWith(IdOf(cluster), StringComparison.Ordinal));
        Assert.StartsWith("unmounted/", marker, StringComparison.Ordinal);
        Assert.Contains("lacks this cluster's marker", cluster.StoreProblemOf(leader), StringComparison.Ordinal);
        Assert.Equal(36, cluster.LogOf(adopter).LocalStartOffset);
    }

    [Theory]
    [InlineData(1, long.MaxValue, BucketFault.Refuses)]
    [InlineData(1, 0, BucketFault.None)]
    [InlineData(7, long.MaxValue, BucketFault.None)]
    public void A_failed_expired_or_unanswered_adoption_changes_nothing(int broker, long expiresMs, BucketFault fault)
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        var id = IdOf(cluster);
        cluster.Run(async () =>
        {
            cluster.Bucket.Faults = (_, _) => fault;
            await RequestAdoptionAsync(cluster, broker, expiresMs);
            cluster.Bucket.Faults = (_, _) => BucketFault.None;
            await cluster.FillAsync(40, 60);
            await cluster.UntilAsync(() => cluster.LogOf(1).LocalStartOffset == 56);
        });
        Assert.Equal(id, IdOf(cluster));
    }

    [Fact]
    public void A_stale_copy_with_the_marker_is_rejected_until_it_is_adopted()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        cluster.Bucket.Objects.Remove(cluster.Bucket.Objects.Keys.Last());
        Restart(cluster, 1, "prefix");
        cluster.Run(() => cluster.UntilAsync(() => cluster.StoreProblemOf(1).Contains("stale copy", StringComparison.Ordinal)));
        cluster.Run(() => RequestAdoptionAsync(cluster, 1));
        Restart(cluster, 1, "prefix");
        cluster.Run(async () => await cluster.Delay(TimeSpan.FromSeconds(10)));
        Assert.Equal("", cluster.StoreProblemOf(1));
    }

    [Fact]
    public void An_archived_marker_is_reported_with_its_remedy()
    {
        using var cluster = Create(1);
        cluster.FillAndOffload(1);
        cluster.Bucket.Faults = (_, _) => throw new IOException("s3://bucket responded with InvalidObjectState (403)");
        cluster.Run(() => cluster.UntilAsync(() => cluster.StoreProblemOf(1).Contains("adopt-store 1", StringComparison.Ordinal)));
    }

    private static string IdOf(TestCluster cluster) => StoreIdSetting.IdOf(cluster.Image.ConfigsOf(ConfigResource.AllBrokers)[IdKey])!;

    private static async Task RequestAdoptionAsync(TestCluster cluster, int broker, long expiresMs = long.MaxValue)
    {
        var request = StoreIdSetting.AdoptionBy(new(broker), expiresMs, IdOf(cluster));
        Assert.Equal(ErrorCode.None, await cluster.AlterAsync(ConfigResource.AllBrokers, (IdKey, request)));
        await cluster.Delay(TimeSpan.FromSeconds(3));
    }

    private static void Restart(TestCluster cluster, int node, string prefix)
    {
        cluster.Stop(node);
        Start(cluster, node, prefix);
    }

    private static void Start(TestCluster cluster, int node, string prefix)
    {
        cluster.Overrides = _ => [("logcluster.remote.log.storage.url", $"s3://bucket/{prefix}")];
        cluster.Start(node);
    }
}
