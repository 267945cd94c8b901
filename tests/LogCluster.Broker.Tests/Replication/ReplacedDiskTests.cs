using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Directories;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>The metadata has a replica in a directory that its broker no longer has. Only a complete log may offer to lead.</summary>
public sealed class ReplacedDiskTests
{
    private static readonly NodeId Self = new(1);
    private static readonly Uuid Topic = new(7);
    private static readonly Uuid Absent = new(1_000);

    private readonly SimulatedDisk _disk = new();
    private bool _isOffered;

    [Fact]
    public void An_empty_log_is_not_offered_after_a_restart()
    {
        Run(Placed(Absent, leader: -1));
        Run(Placed(Absent, leader: -1));
        Assert.False(_isOffered);
    }

    [Fact]
    public void Half_a_copy_is_not_offered_after_a_restart()
    {
        Run(Placed(Absent, leader: 2), Append);
        Run(Placed(Absent, leader: -1));
        Assert.False(_isOffered);
    }

    [Fact]
    public void A_copy_that_was_completed_and_then_moved_by_hand_is_offered()
    {
        Run(Placed(Absent, leader: 2), Append);
        Run(Placed(new Uuid(1_001), leader: -1));
        Assert.True(_isOffered);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void An_only_replica_stays_offline_even_on_a_node_that_looks_new(bool hasOtherLogs)
    {
        if (hasOtherLogs)
            Run(Placed(Absent, leader: 2));
        var only = new PartitionRecord
        {
            TopicId = Topic,
            PartitionId = 1,
            Replicas = [1],
            Isr = [1],
            Leader = -1,
            Directories = [Absent],
        };
        Run(only, table => Assert.True(table.IsUnavailable(Topic, 1)));
    }

    private static void Append(PartitionTable table) =>
        table.Find(Topic, 0)!.Log.AppendAsLeader(Batches.Of("a"), new LeaderEpoch(0), AppendOrigin.Client, 0);

    private static PartitionRecord Placed(Uuid directory, int leader) =>
        new()
        {
            TopicId = Topic,
            PartitionId = 0,
            Replicas = [1, 2],
            Isr = [2],
            Leader = leader,
            LeaderEpoch = 0,
            Directories = [directory, DirectoryIds.Unassigned],
        };

    /// <summary>Starts the broker's partitions with this metadata, and stops them.</summary>
    private void Run(PartitionRecord placed, Action<PartitionTable>? action = null)
    {
        using var directories = LogDirectorySet.Open(_disk, ["/a"], new LogDirectoryOptions());
        var context = new ReplicationContext(Self, TimeProvider.System, new ImageBrokers(Self));
        var table = new PartitionTable(new LiveConfig(Self, NodeConfig.Of([])), directories, context, ruleOf: (_, _, _) => null)
        {
            Misplaced = (_, _) => _isOffered = true,
            Failed = (_, reason) => Assert.Fail(reason.ToString()),
        };
        var image = new MetadataImageBuilder();
        image.Apply(new TopicRecord { Name = "t", TopicId = Topic });
        image.Apply(placed);
        table.Apply(image.Build(nextOffset: 5), [Topic]);
        action?.Invoke(table);
        table.Close();
    }
}
