using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging.Abstractions;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary><c>metadata.log.dir</c> outside of <c>log.dirs</c>.</summary>
public sealed class MetadataDirectoryTests
{
    [Fact]
    public void The_directory_of_the_metadata_gets_no_partitions_and_is_not_described()
    {
        using var broker = new TestBroker(("log.dirs", "/a"), ("metadata.log.dir", "/metadata"));
        broker.Run(connection => connection.CreateTopicAsync("t", 3));
        broker.Stop();
        broker.Start();
        broker.Run(async connection =>
        {
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("t", Batches.Of("a"))).ErrorCode);
            var described = await connection.CallAsync(new DescribeLogDirsRequest { Topics = null }, version: 4);
            Assert.Equal("/a", Assert.Single(described.Results).LogDir);
        });
        Assert.Equal(["__cluster_metadata-0"], broker.Machine.Disk.ListDirectories("/metadata"));
        Assert.Equal(["t-0", "t-1", "t-2"], broker.Machine.Disk.ListDirectories("/a"));
    }

    [Fact]
    public void A_broker_stops_when_its_last_directory_for_partitions_fails()
    {
        using var cluster = TestCluster.Combined(1, ("log.dirs", "/a"), ("metadata.log.dir", "/metadata"));
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("t");
            cluster.Machine(1).Disk.Faults.BrokenDirectory = "/a";
            await connection.ProduceAsync("t", Batches.Of("a"));
            await cluster.Delay(TimeSpan.FromSeconds(1));
        });
        Assert.StartsWith(
            "/a, the last of log.dirs, has failed",
            cluster.Node(1).Failed.Exception!.InnerException!.Message,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("/a", "/metadata", "The metadata log is in /a")]
    [InlineData("/b,/a", "", "The metadata log is in /a")]
    [InlineData("/b", "/a", "/a contains the log of t-0")]
    public void A_change_of_the_directories_that_would_leave_logs_behind_is_refused(string directories, string metadata, string refusal)
    {
        using var broker = new TestBroker(("log.dirs", "/a"));
        broker.Run(connection => connection.CreateTopicAsync("t"));
        broker.Stop();
        var (machine, config) = (broker.Machine, NodeConfig.Of(("log.dirs", directories), ("metadata.log.dir", metadata)));
        var node = new BrokerNode(config, machine.Disk, machine.Network, machine.Time, machine.Random, NullLoggerFactory.Instance);
        var failure = Assert.Throws<InvalidDataException>(() =>
            broker.World.RunUntil(machine.Run(() => node.StartAsync("/")), TimeSpan.FromMinutes(1), "The start")
        );
        Assert.StartsWith(refusal, failure.Message, StringComparison.Ordinal);
    }
}
