using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Quorum;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Simulation;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>A node in a cluster whose feature levels another program has set.</summary>
public sealed class UnsupportedLevelTests
{
    private const string Directory = "/data/__cluster_metadata-0";
    private const string Segment = $"{Directory}/00000000000000000000.log";

    [Theory]
    [InlineData(1, "metadata.version", 34, "metadata.version 34 (this node: 33)")]
    [InlineData(3, "metadata.version", 34, "metadata.version 34 (this node: 33)")]
    [InlineData(1, "metadata.version", 6, "metadata.version 6 (this node: 33)")]
    [InlineData(1, "share.version", 3, "share.version 3 (this node: 2)")]
    [InlineData(1, "logcluster.version", 99, "install the newer version")]
    public void A_voter_stops_before_it_writes(int count, string feature, short level, string named)
    {
        using var cluster = StoppedCluster(count, (feature, level));
        var before = cluster.Machine(1).Disk.ReadAllBytes(Segment);
        Assert.Contains(named, Assert.Throws<FeatureLevelException>(() => cluster.Start(1)).Message, StringComparison.Ordinal);
        Assert.Equal(before, cluster.Machine(1).Disk.ReadAllBytes(Segment));
    }

    /// <summary>Their logs may be outdated, so they must hear from a leader first.</summary>
    [Theory]
    [InlineData("group.version", 2)]
    [InlineData("later.version", 1)]
    public void The_nodes_of_a_cluster_name_a_level_that_could_be_lowered(string feature, short level)
    {
        using var cluster = StoppedCluster(3, (feature, level));
        var first = Task.WhenAny(cluster.Begin(1), cluster.Begin(2), cluster.Begin(3)).Unwrap();
        var failure = Assert.Throws<FeatureLevelException>(() => cluster.World.RunUntil(first, TimeSpan.FromSeconds(20), "The start"));
        Assert.Contains($"downgrade --feature {feature}={level - 1}", failure.Message, StringComparison.Ordinal);
    }

    /// <summary>A broker opens, truncates and deletes its partition logs when it applies an image.</summary>
    [Fact]
    public void A_broker_applies_no_metadata_before_its_migration()
    {
        var (self, incarnation) = (new NodeId(1), new Uuid(7));
        var published = new List<short>();
        var cache = new MetadataCache((self, incarnation), TimeProvider.System, (image, _) => published.Add(image.OwnLevel));
        var registration = new RegisterBrokerRecord { BrokerId = self.Value, IncarnationId = incarnation };
        IMetadataRecord[] records = [MetadataLogs.OwnLevel(1), registration, MetadataLogs.OwnLevel(2)];

        foreach (var (offset, record) in records.Index())
        {
            cache.Apply(new(offset, 0, null, MetadataRecordCodec.Write(record)));
            cache.OnApplied(offset + 1);
        }

        Assert.Equal([2], published);
    }

    [Fact]
    public void An_older_level_in_the_history_of_a_finalized_cluster_does_not_stop_a_node()
    {
        using var cluster = StoppedCluster(3, ("logcluster.version", 1));
        Append(cluster.Machine(1), ("logcluster.version", 2));
        Append(cluster.Machine(2), ("logcluster.version", 2));
        cluster.StartAll();
        cluster.Run(3, connection => connection.CreateTopicAsync("t"));
    }

    [Fact]
    public void A_level_that_was_lowered_while_the_node_was_away_does_not_stop_it()
    {
        using var cluster = StoppedCluster(3, ("group.version", 2));
        Append(cluster.Machine(1), ("group.version", 0));
        Append(cluster.Machine(2), ("group.version", 0));
        cluster.StartAll();
        cluster.Run(3, connection => connection.CreateTopicAsync("t"));
    }

    [Theory]
    [InlineData("/data/bootstrap.checkpoint")]
    [InlineData($"{Directory}/00000000000000000000-0000000000.checkpoint")]
    public void A_new_cluster_that_was_formatted_with_other_levels_says_so(string file)
    {
        using var cluster = TestCluster.Unstarted(1);
        var disk = cluster.Machine(1).Disk;
        disk.CreateDirectoryDurably(Directory);
        BootstrapFile.Write(disk, "/", new QuorumRecords(), [("metadata.version", 34)]);
        disk.ReplaceFile(file, disk.ReadAllBytes("/bootstrap.checkpoint"));
        var failure = Assert.Throws<FeatureLevelException>(() => cluster.Start(1));
        Assert.Contains(
            "formatted with metadata.version 34, but supports only metadata.version 33",
            failure.Message,
            StringComparison.Ordinal
        );
    }

    private static TestCluster StoppedCluster(int count, (string Feature, short Level) level)
    {
        var cluster = TestCluster.Combined(count);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(5)));
        for (var id = 1; id <= count; id++)
        {
            cluster.Kill(id);
            Append(cluster.Machine(id), level);
        }

        return cluster;
    }

    private static void Append(SimulatedNode machine, (string Feature, short Level) level) =>
        StoppedMetadataLog.Append(
            machine,
            level.Feature == "logcluster.version"
                ? MetadataLogs.OwnLevel(level.Level)
                : new() { Name = level.Feature, FeatureLevel = level.Level }
        );
}
