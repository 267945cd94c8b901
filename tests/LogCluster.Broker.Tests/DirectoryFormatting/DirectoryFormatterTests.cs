using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Quorum;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Replication.Snapshots;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Broker.Tests.DirectoryFormatting;

/// <summary>What <c>logcluster format</c> makes, and what it refuses without touching anything.</summary>
public sealed class DirectoryFormatterTests
{
    private const string Cluster = "e3xtC2ZqSVWV-9h0vCPgYA";
    private const string Two = "1@one:24093:3Db5QLSqSZieL3rJBUUegA,2@[::1]:24193:4Db5QLSqSZieL3rJBUUegA";
    private const string MetadataDirectory = "/d/__cluster_metadata-0";

    private readonly SimulatedDisk _disk = new();

    private static NodeConfig Config(params (string Key, string Value)[] more) =>
        NodeConfig.Of([
            ("node.id", "1"),
            ("process.roles", "broker,controller"),
            ("log.dirs", "/d"),
            ("listeners", "PLAINTEXT://h:24092,CONTROLLER://h:24093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.bootstrap.servers", "h:24093"),
            .. more,
        ]);

    private string Format(FormatRequest request, params (string Key, string Value)[] more) =>
        DirectoryFormatter.Format(Config(more), _disk, new Random(5), "/", request);

    private string Refused(FormatRequest request, params (string Key, string Value)[] more) =>
        Assert.Throws<BrokerConfigurationException>(() => Format(request, more)).Message;

    private SnapshotInfo? Voters() =>
        _disk.DirectoryExists(MetadataDirectory) ? SnapshotStore.Open(_disk, MetadataDirectory, new QuorumRecords()).Newest : null;

    [Fact]
    public void A_standalone_controller_is_the_only_first_voter()
    {
        Format(new FormatRequest(Cluster, IsStandalone: true));
        var meta = MetaProperties.Read(_disk, "/d")!;
        Assert.Equal((Cluster, new NodeId(1), false), (meta.ClusterId, meta.NodeId, meta.DirectoryId.IsZero));
        Assert.Equal(["00000000000000000000-0000000000.checkpoint"], _disk.ListFiles(MetadataDirectory));
        var voter = Assert.Single(Voters()!.Voters!.Voters);
        Assert.Equal(
            (new NodeId(1), meta.DirectoryId, "CONTROLLER://h:24093"),
            (voter.Key.Id, voter.Key.DirectoryId, voter.Endpoints[0].ToString())
        );
        Assert.Equal([".lock", "bootstrap.checkpoint", "meta.properties"], _disk.ListFiles("/d"));
    }

    [Fact]
    public void Features_and_a_release_choose_the_first_levels()
    {
        string[] features = ["transaction.version=1", "eligible.leader.replicas.version=0", "group.version=0", "kraft.version=1"];
        Format(new FormatRequest(Cluster, IsStandalone: true) { ReleaseVersion = "4.3-IV0", Features = features });
        var levels = BootstrapFile.Read(_disk, "/d", new QuorumRecords())!.Cast<FeatureLevelRecord>();
        Assert.Equal(
            ["metadata.version=30", "share.version=1", "streams.version=1", "transaction.version=1"],
            levels.Select(level => $"{level.Name}={level.FeatureLevel}")
        );
    }

    [Theory]
    [InlineData("4.5", "transaction.version=2", "3.3 to 4.4")]
    [InlineData("4.30", "transaction.version=2", "3.3 to 4.4")]
    [InlineData("4.3.1", "transaction.version=3", "levels 0 to 2")]
    [InlineData(null, "metadata.version=6", "levels 7 to 33")]
    [InlineData(null, "group.version=2", "levels 0 to 1")]
    [InlineData(null, "kraft.version=0", "controller.quorum.voters")]
    [InlineData(null, "transactions.version=1", "the features are")]
    [InlineData(null, "transaction.version", "NAME=LEVEL")]
    public void A_level_that_the_node_does_not_support_formats_nothing(string? release, string feature, string mentioned)
    {
        var request = new FormatRequest(Cluster, IsStandalone: true) { ReleaseVersion = release, Features = [feature] };
        Assert.Contains(mentioned, Refused(request), StringComparison.Ordinal);
        Assert.False(_disk.DirectoryExists("/d"));
    }

    [Fact]
    public void Initial_controllers_are_the_first_voters_and_say_which_directory_this_is()
    {
        Format(new FormatRequest(Cluster, Two));
        Assert.Equal("3Db5QLSqSZieL3rJBUUegA", MetaProperties.Read(_disk, "/d")!.DirectoryId.ToString());
        Assert.Equal(
            ["CONTROLLER://one:24093", "CONTROLLER://[::1]:24193"],
            Voters()!.Voters!.Voters.Select(voter => voter.Endpoints[0].ToString())
        );
    }

    [Fact]
    public void Without_initial_controllers_or_with_voters_of_the_configuration_there_is_no_snapshot()
    {
        Format(new FormatRequest(Cluster, HasNoInitialControllers: true));
        Assert.Null(Voters());
        Assert.True(_disk.FileExists("/d/meta.properties"));
    }

    [Fact]
    public void Voters_of_the_configuration_need_no_choice()
    {
        Format(new FormatRequest(Cluster), ("controller.quorum.voters", "1@h:24093"));
        Assert.Null(Voters());
        Assert.True(_disk.FileExists("/d/meta.properties"));
    }

    [Fact]
    public void A_formatted_directory_is_left_as_it_is()
    {
        Format(new FormatRequest(Cluster, IsStandalone: true));
        var before = _disk.ChangeCount;
        Assert.Contains("already formatted", Refused(new FormatRequest(Cluster, IsStandalone: true)), StringComparison.Ordinal);
        Assert.Contains(
            "belongs to cluster",
            Refused(new FormatRequest("other", IsStandalone: true, IgnoresFormatted: true)),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "belongs to node 1",
            Refused(new FormatRequest(Cluster, IsStandalone: true, IgnoresFormatted: true), ("node.id", "2")),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "already formatted",
            Format(new FormatRequest(Cluster, IsStandalone: true, IgnoresFormatted: true)),
            StringComparison.Ordinal
        );
        Assert.Equal(before, _disk.ChangeCount);
    }

    [Fact]
    public void A_directory_with_another_id_than_the_initial_controllers_say_is_left_as_it_is()
    {
        Format(new FormatRequest(Cluster, Two));
        var before = _disk.ChangeCount;
        Assert.Contains("already formatted", Format(new FormatRequest(Cluster, Two, IgnoresFormatted: true)), StringComparison.Ordinal);
        var other = Two.Replace("3Db5QLSqSZieL3rJBUUegA", "JfZ3jIs0Vj5QB27QxdDCAg", StringComparison.Ordinal);
        Assert.Contains(
            "has the directory id 3Db5QLSqSZieL3rJBUUegA",
            Refused(new FormatRequest(Cluster, other, IgnoresFormatted: true)),
            StringComparison.Ordinal
        );
        Assert.Equal(before, _disk.ChangeCount);
    }

    [Fact]
    public void A_snapshot_without_a_log_is_not_deleted()
    {
        const string Snapshot = MetadataDirectory + "/00000000000000004711-0000000003.checkpoint";
        _disk.CreateDirectory(MetadataDirectory);
        _disk.Open(Snapshot, Storage.Disk.DiskOpen.CreateNew).Dispose();
        Assert.Throws<InvalidDataException>(() => Format(new FormatRequest(Cluster, IsStandalone: true)));
        Assert.True(_disk.FileExists(Snapshot));
    }

    [Fact]
    public void A_directory_that_lost_its_meta_properties_keeps_its_log_and_its_id()
    {
        Format(new FormatRequest(Cluster, IsStandalone: true));
        var id = MetaProperties.Read(_disk, "/d")!.DirectoryId;
        _disk.Open(MetadataDirectory + "/00000000000000000000.log", Storage.Disk.DiskOpen.CreateNew).Dispose();
        _disk.DeleteFile("/d/meta.properties");
        Format(new FormatRequest(Cluster, IsStandalone: true));
        Assert.Equal(id, MetaProperties.Read(_disk, "/d")!.DirectoryId);
        Assert.Equal(id, Assert.Single(Voters()!.Voters!.Voters).Key.DirectoryId);
        Assert.True(_disk.FileExists(MetadataDirectory + "/00000000000000000000.log"));
    }

    [Theory]
    [InlineData("1@h:1", "1@h:1")]
    [InlineData("x@h:1:3Db5QLSqSZieL3rJBUUegA", "x@h:1")]
    [InlineData("1@h:0:3Db5QLSqSZieL3rJBUUegA", "1@h:0")]
    [InlineData("1@h:1:short", "short")]
    [InlineData("", "no initial controller")]
    [InlineData("1@h:1:AAAAAAAAAAAAAAAAAAAAAQ", "is reserved")]
    [InlineData("1@h:1:3Db5QLSqSZieL3rJBUUegA,1@i:1:4Db5QLSqSZieL3rJBUUegA", "twice")]
    public void An_invalid_initial_controller_is_reported_in_one_sentence(string text, string mentioned)
    {
        Assert.Contains(mentioned, Refused(new FormatRequest(Cluster, text)), StringComparison.Ordinal);
        Assert.False(_disk.FileExists("/d/meta.properties"));
    }

    [Fact]
    public void Contradicting_options_are_rejected()
    {
        Assert.Contains("Only one of", Refused(new FormatRequest(Cluster, Two, IsStandalone: true)), StringComparison.Ordinal);
        Assert.Contains("requires one of", Refused(new FormatRequest(Cluster)), StringComparison.Ordinal);
        Assert.Contains(
            "already lists the voters",
            Refused(new FormatRequest(Cluster, IsStandalone: true), ("controller.quorum.voters", "1@h:24093")),
            StringComparison.Ordinal
        );
    }
}
