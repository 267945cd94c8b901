using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>Files that Kafka leaves with settings which have no effect here.</summary>
public sealed class TieredLogTests
{
    private const string Log = "/data/t-0";
    private const string MetadataLog = "/data/__cluster_metadata-0";
    private const string FirstSegment = $"{Log}/00000000000000000000.log";
    private const string IndexCache = "/data/remote-log-index-cache";

    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void A_log_whose_start_is_in_tiered_storage_stops_the_start_and_stays_as_it_is(bool isInFile, bool hasMetadata)
    {
        using var broker = Stopped(isInFile, isTiered: true);
        var disk = broker.Machine.Disk;
        disk.DeleteFile(FirstSegment);
        if (!hasMetadata)
            disk.DeleteFile($"{MetadataLog}/00000000000000000000.log");
        var before = FilesOf(disk);

        var refusal = Assert.Throws<InvalidDataException>(broker.Start).Message;

        Assert.StartsWith("Older records of t-0 are in tiered storage", refusal, StringComparison.Ordinal);
        Assert.Equal(before, FilesOf(disk));
    }

    [Fact]
    public void An_ordinary_log_that_a_crash_left_during_retention_is_served()
    {
        using var broker = Stopped(isInFile: true, isTiered: false);
        broker.Machine.Disk.Rename(FirstSegment, $"{FirstSegment}.deleted");
        broker.Machine.Disk.DeleteFile($"/data/{CleanShutdownMarker.FileName}");
        broker.Start();
        Assert.Equal(["second"], Read(broker, offset: 1));
    }

    [Fact]
    public void A_tiered_log_that_is_whole_on_this_node_is_served()
    {
        using var broker = Stopped(isInFile: true, isTiered: true);
        broker.Start();
        Assert.Equal("first", Read(broker, offset: 0)[0]);
    }

    /// <summary>Brokers of Kafka would no longer serve the remote records.</summary>
    [Fact]
    public void Tiering_ends_only_for_a_caller_who_gives_up_the_remote_records()
    {
        using var broker = Stopped(isInFile: true, isTiered: true);
        broker.Start();
        broker.Run(async connection =>
        {
            var resource = new AlterConfigsRequest.AlterConfigsResource { ResourceType = ConfigResource.TopicType, ResourceName = "t" };
            var request = new AlterConfigsRequest { Resources = [resource] };
            Assert.Equal(ErrorCode.InvalidConfig, (await connection.CallAsync(request, version: 2)).Responses[0].ErrorCode);
            resource.Configs.Add(new() { Name = "remote.log.delete.on.disable", Value = "true" });
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 2)).Responses[0].ErrorCode);
        });
    }

    [Fact]
    public void A_preallocated_segment_that_a_crash_left_keeps_its_records_and_takes_more()
    {
        using var broker = Stopped(isInFile: false, isTiered: false);
        var (disk, active) = (broker.Machine.Disk, $"{Log}/00000000000000000001.log");
        disk.ReplaceFile(active, [.. disk.ReadAllBytes(active), .. new byte[100_000]]);
        disk.DeleteFile($"/data/{CleanShutdownMarker.FileName}");
        broker.Start();
        broker.Run(connection => connection.CallAsync(Produce(12, "t", Uuid.Zero, Batches.Of("third")), version: 12));
        Assert.Equal(["second", "third"], Read(broker, offset: 1));
    }

    /// <summary>The topic has two segments with one record each.</summary>
    /// <param name="isInFile">False if only Kafka's cache shows that the node had tiered storage.</param>
    private static TestBroker Stopped(bool isInFile, bool isTiered)
    {
        var broker = new TestBroker(("log.dirs", "/data"), ("remote.log.storage.system.enable", isInFile ? "true" : "false"));
        broker.Run(async connection =>
        {
            await connection.CallAsync(CreateTopic("t", 1, ("segment.ms", "1000")), CreateTopicsVersion);
            await broker.Delay(TimeSpan.FromSeconds(1));
            await connection.CallAsync(Produce(12, "t", Uuid.Zero, Batches.Of("first")), version: 12);
            await broker.Delay(TimeSpan.FromSeconds(5));
            await connection.CallAsync(Produce(12, "t", Uuid.Zero, Batches.At(Batches.FirstTimestampMs + 5_000, "second")), version: 12);
        });
        broker.Stop();
        if (!isInFile)
            broker.Machine.Disk.CreateDirectory(IndexCache);
        if (isTiered)
            StoppedMetadataLog.Append(broker.Machine, ConfigResource.Topic("t").ToRecord("remote.storage.enable", "true"));
        return broker;
    }

    private static string[] Read(TestBroker broker, long offset)
    {
        string[] values = [];
        broker.Run(async connection =>
        {
            var response = await connection.CallAsync(Fetch(LastFetchVersionByName, "t", Uuid.Zero, offset), LastFetchVersionByName);
            values = Batches.ValuesOf(response.Only().Records);
        });
        return values;
    }

    private static List<string> FilesOf(IDisk disk) =>
        [
            .. new[] { "/data", Log }.SelectMany(directory =>
                disk.ListFiles(directory).Select(name => $"{name} {Convert.ToHexString(disk.ReadAllBytes($"{directory}/{name}"))}")
            ),
        ];
}
