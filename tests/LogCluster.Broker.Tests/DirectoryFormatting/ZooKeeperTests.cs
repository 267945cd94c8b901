using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Disk;

namespace LogCluster.Broker.Tests.DirectoryFormatting;

/// <summary>The single broker of a Compose file with ZooKeeper.</summary>
public sealed class ZooKeeperTests
{
    private static readonly (string, string)[] Single =
    [
        ("zookeeper.connect", "zookeeper:2181"),
        ("broker.id", "1"),
        ("offsets.topic.replication.factor", "1"),
    ];

    [Fact]
    public void It_starts_and_restarts_with_a_warning()
    {
        using var broker = new TestBroker(Single);
        broker.Stop();
        broker.Start();
        Assert.Equal(2, broker.Log.Count(entry => entry.EventId == EventIds.ZooKeeperIgnored));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_directory_of_a_ZooKeeper_broker_is_rejected_untouched(bool namesZooKeeper)
    {
        using var broker = new TestBroker(namesZooKeeper ? Single : []);
        var (disk, directory) = (broker.Machine.Disk, broker.Node.DataDirectory);
        broker.Stop();
        disk.ReplaceText($"{directory}/meta.properties", "#Kafka\nversion=0\nbroker.id=1\ncluster.id=old\n");
        var changeCount = disk.ChangeCount;
        Assert.Contains("metadata is in ZooKeeper", Assert.Throws<IOException>(broker.Start).Message, StringComparison.Ordinal);
        Assert.Equal(changeCount, disk.ChangeCount);
    }
}
