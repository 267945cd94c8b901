using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Directories;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>An unexpected failure of one partition costs that partition alone. Other threads wait while a partition is created.</summary>
public sealed class PartitionTableTests : IDisposable
{
    private const int Partitions = 3;
    private const int Broken = 1;

    private static readonly NodeId Self = new(1);
    private static readonly Uuid Topic = new(7);

    private readonly LogDirectorySet _directories = LogDirectorySet.Open(new SimulatedDisk(), ["/a"], new LogDirectoryOptions());
    private readonly List<string> _failures = [];
    private readonly PartitionTable _table;
    private bool _fails = true;
    private Action _creating = () => { };

    public PartitionTableTests() =>
        _table = new PartitionTable(
            new LiveConfig(Self, NodeConfig.Of([])),
            _directories,
            new ReplicationContext(Self, TimeProvider.System, new ImageBrokers(Self)) { Changed = _ => _creating() },
            ruleOf: (_, _, _) => null
        )
        {
            Failed = (partition, reason) => _failures.Add($"{partition}: {reason.Message}"),
            RoleChanged = partition =>
            {
                if (_fails && partition.TopicPartition.Partition == Broken)
                    throw new InvalidOperationException("odd");
            },
        };

    public void Dispose() => _directories.Dispose();

    private void Apply()
    {
        var image = new MetadataImageBuilder();
        image.Apply(new TopicRecord { Name = "t", TopicId = Topic });
        for (var index = 0; index < Partitions; index++)
        {
            image.Apply(
                new PartitionRecord
                {
                    TopicId = Topic,
                    PartitionId = index,
                    Replicas = [1],
                    Isr = [1],
                    Leader = 1,
                    LeaderEpoch = 0,
                    PartitionEpoch = 0,
                    Directories = [_directories.Metadata.Id],
                }
            );
        }

        _table.Apply(image.Build(nextOffset: 5), [Topic]);
    }

    [Fact]
    public void The_others_are_applied_and_it_is_tried_again()
    {
        Apply();
        Assert.Equal(["t-1: odd"], _failures);
        Assert.All(_table.All, partition => Assert.True(partition.IsLeader));
        Assert.Equal([Broken], _table.RetryMissing().Select(missing => missing.Partition));
        _fails = false;
        Assert.Empty(_table.RetryMissing());
    }

    [Fact]
    public void The_others_are_deleted()
    {
        Apply();
        _table.Apply(MetadataImage.Empty, [Topic]);
        Assert.Empty(_table.All);
        Assert.Equal(["t-1: odd", "t-1: odd"], _failures);
    }

    [Fact]
    public void The_others_go_offline_with_their_directory()
    {
        Apply();
        _table.TakeOffline(_directories.Metadata);
        Assert.All(_table.All, partition => Assert.True(partition.IsOffline));
    }

    [Fact]
    public void A_directory_that_fails_while_a_partition_is_created_takes_it_offline()
    {
        ApplyBeside(() => _table.TakeOffline(_directories.Metadata));
        Assert.All(_table.All, partition => Assert.True(partition.IsOffline));
    }

    [Fact]
    public void The_log_of_a_partition_that_is_being_created_is_not_set_aside()
    {
        ApplyBeside(() => _table.SetStraysAside());
        Assert.Equal(Partitions, _directories.Metadata.Count);
    }

    /// <summary>Another thread runs the action as soon as the first log exists, and has time to finish unless it must wait.</summary>
    private void ApplyBeside(Action action)
    {
        Thread? other = null;
        _creating = () =>
        {
            if (other is not null)
                return;
            other = new Thread(() => action());
            other.Start();
            other.Join(TimeSpan.FromMilliseconds(200));
        };
        Apply();
        other!.Join();
    }
}
