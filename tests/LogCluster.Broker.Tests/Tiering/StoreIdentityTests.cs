using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Buckets;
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
            // Kafka and release 0.10.0 write neither an id nor a marker.
            MetadataLogs.Append(cluster.Machine(1), ConfigResource.AllBrokers.ToRecord(IdKey, null));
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
            Assert.Equal(ErrorCode.None, await cluster.AlterAsync(ConfigResource.AllBrokers, (IdKey, $"adopt:{cluster.Leader()}")));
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
