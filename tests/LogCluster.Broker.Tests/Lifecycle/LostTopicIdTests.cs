using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>What a start makes of a partition directory whose <c>partition.metadata</c> does not say what it should.</summary>
public sealed class LostTopicIdTests
{
    [Theory]
    [InlineData(null, false)]
    [InlineData("", false)]
    [InlineData("version: 0\ntopic_id: AAAA", false)]
    [InlineData(null, true)]
    [InlineData("", true)]
    [InlineData("versio", true)]
    public void A_log_without_a_topic_id_keeps_its_records_and_gets_the_id_back(string? content, bool killed)
    {
        using var broker = new TestBroker();
        var id = Uuid.Zero;
        broker.Run(async connection =>
        {
            id = await connection.CreateTopicAsync("t");
            await connection.ProduceAsync("t", Batches.Of("a", "b"));
        });
        Leave(broker, killed);
        var file = FileOf(broker);
        if (content is null)
            broker.Machine.Disk.DeleteFile(file);
        else
            broker.Machine.Disk.ReplaceText(file, content);
        broker.Start();
        broker.Run(async connection =>
            Assert.Equal(["a", "b"], Batches.ValuesOf((await connection.CallAsync(Fetch(13, "t", id, 0), version: 13)).Only().Records))
        );
        Assert.Equal(id, PartitionMetadata.Read(broker.Machine.Disk, Path.GetDirectoryName(file)!));
    }

    [Fact]
    public void The_log_of_a_former_topic_is_set_aside_with_its_files()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.ProduceAsync("t", Batches.Of("a", "b"));
        });
        broker.Stop();
        var disk = broker.Machine.Disk;
        PartitionMetadata.Write(disk, Path.GetDirectoryName(FileOf(broker))!, new Uuid(4711), durable: true);
        broker.Start();
        broker.Run(async connection => Assert.Equal(0, (await connection.ProduceAsync("t", Batches.Of("c"))).BaseOffset));
        var stray = Assert.Single(disk.ListDirectories(broker.Node.DataDirectory), name =>
            name.EndsWith("-stray", StringComparison.Ordinal)
        );
        Assert.True(disk.Stat($"{broker.Node.DataDirectory}/{stray}/00000000000000000000.log").LengthBytes > 0);
    }

    private static string FileOf(TestBroker broker) => $"{broker.Node.DataDirectory}/t-0/{PartitionMetadata.FileName}";

    private static void Leave(TestBroker broker, bool killed)
    {
        if (killed)
            broker.Kill();
        else
            broker.Stop();
    }
}
