using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.StateMachines;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;

namespace LogCluster.Simulation.Tests;

/// <summary>
/// Defects that seeds have found, each in the fewest steps. A seed runs differently after every change of the workload, but these tests do
/// not.
/// </summary>
[Trait("Category", "Smoke")]
public sealed class FoundBySeedsTests
{
    private const string Directory = "/log-0";
    private const long NowMs = 1_700_000_000_000;
    private const long ProducerId = 7;
    private static readonly LogConfig Unflushed = new() { SegmentBytes = 300 };

    public static TheoryData<int> DiskSeeds => [.. Enumerable.Range(0, 20)];

    [Theory]
    [MemberData(nameof(DiskSeeds))]
    public void An_acknowledged_duplicate_of_an_unflushed_batch_is_durable(int diskSeed)
    {
        var disk = NewDisk(diskSeed);
        Append(Open(disk, Unflushed), sequence: 0);
        disk.Crash(SimulatedDiskCrash.ProcessKill);

        var repeated = Append(Open(disk, Unflushed with { FlushMessages = 1 }), sequence: 0);
        disk.Crash(SimulatedDiskCrash.PowerLoss);

        Assert.True(repeated is { Succeeded: true, IsDuplicate: true });
        Assert.Equal(1, Open(disk, Unflushed).LogEndOffset);
    }

    [Theory]
    [MemberData(nameof(DiskSeeds))]
    public void Recovered_segments_are_flushed_before_the_recovery_point_passes_them(int diskSeed)
    {
        const int BatchCount = 12;
        var disk = NewDisk(diskSeed);
        var log = Open(disk, Unflushed);
        for (var sequence = 0; sequence < BatchCount; sequence++)
            Append(log, sequence);
        Assert.True(log.SegmentCount > 2);
        disk.Crash(SimulatedDiskCrash.ProcessKill);

        log = Open(disk, Unflushed);
        log.Flush();
        disk.Crash(SimulatedDiskCrash.PowerLoss);
        var reopened = Open(disk, Unflushed, log.RecoveryPoint);

        Assert.Equal(BatchCount, log.RecoveryPoint);
        Assert.Equal(BatchCount, reopened.LogEndOffset);
        for (var offset = 0; offset < BatchCount; offset++)
        {
            var read = reopened.Read(offset, 1);
            Assert.Equal((ErrorCode.None, true), (read.Error, read.Slice?.Length > 0));
            read.Slice?.Dispose();
        }

        Assert.Equal(0, reopened.FindByTimestamp(NowMs)?.Offset);
    }

    [Fact]
    public void Leader_epochs_that_contradict_the_log_are_rebuilt_from_it()
    {
        var disk = NewDisk(1);
        Append(Open(disk, Unflushed), sequence: 0);
        disk.Crash(SimulatedDiskCrash.ProcessKill);
        LeaderEpochCheckpoint.Write(disk, Directory, [new EpochStart(new LeaderEpoch(8), 0)]);

        Assert.Equal([new EpochStart(new LeaderEpoch(0), 0)], Open(disk, Unflushed).LeaderEpochs.Entries);
    }

    [Fact]
    public void A_crash_while_leader_epochs_are_rebuilt_leaves_no_part_of_them()
    {
        const int BatchCount = 12;
        for (var crashIn = 1; ; crashIn++)
        {
            var disk = NewDisk(1);
            var log = Open(disk, Unflushed);
            for (var sequence = 0; sequence < BatchCount; sequence++)
                Append(log, sequence, leaderEpoch: sequence / 2);
            log.Flush();
            disk.Crash(SimulatedDiskCrash.ProcessKill);
            disk.DeleteFile($"{Directory}/{LeaderEpochCheckpoint.FileName}");
            disk.Faults.CrashIn = crashIn;
            var hasCrashed = HasCrashed(() => Open(disk, Unflushed, log.RecoveryPoint));
            disk.Crash(SimulatedDiskCrash.ProcessKill);

            Assert.Equal(log.LeaderEpochs.Entries, Open(disk, Unflushed, log.RecoveryPoint).LeaderEpochs.Entries);
            if (!hasCrashed)
                break;
        }
    }

    private static bool HasCrashed(Action action)
    {
        try
        {
            action();
            return false;
        }
        catch (SimulatedDiskCrashException)
        {
            return true;
        }
    }

    [Fact]
    public void A_recreated_log_does_not_inherit_the_old_checkpoints()
    {
        var disk = NewDisk(1);
        using var directory = LogDirectory.Open(disk, Directory, new LogDirectoryOptions());
        var (name, kept) = (new TopicPartition("log", 0), new TopicPartition("other", 0));
        PartitionLog[] logs =
        [
            directory.GetOrCreate(name, new Uuid(1), Unflushed, NowMs),
            directory.GetOrCreate(kept, new Uuid(2), Unflushed, NowMs),
        ];
        foreach (var log in logs)
        {
            Append(log, sequence: 0);
            log.Flush();
        }

        directory.WriteCheckpoints();
        directory.WriteHighWatermarks(logs.Select(log => KeyValuePair.Create(log.Partition, log.LogEndOffset)));
        directory.Delete(name);
        Append(directory.GetOrCreate(name, new Uuid(3), Unflushed, NowMs), sequence: 0);

        Assert.Equal([KeyValuePair.Create(kept, 1L)], OffsetCheckpoint.Read(disk, $"{Directory}/{OffsetCheckpoint.RecoveryPointFile}"));
        Assert.Equal([KeyValuePair.Create(kept, 1L)], OffsetCheckpoint.Read(disk, $"{Directory}/{OffsetCheckpoint.HighWatermarkFile}"));
    }

    [Fact]
    public void Metadata_is_published_only_after_the_brokers_own_registration()
    {
        var published = new List<long>();
        var (self, incarnation) = (new NodeId(1), new Uuid(77));
        var cache = new MetadataCache((self, incarnation), TimeProvider.System, (image, _) => published.Add(image.NextOffset));

        cache.OnApplied(4);
        Register(cache, offset: 4, self, new Uuid(76));
        cache.OnApplied(5);
        Register(cache, offset: 9, self, incarnation);
        cache.OnApplied(10);
        cache.OnApplied(12);

        Assert.Equal([10, 12], published);
    }

    private static void Register(MetadataCache cache, long offset, NodeId broker, Uuid incarnation)
    {
        var record = new RegisterBrokerRecord
        {
            BrokerId = broker.Value,
            BrokerEpoch = offset,
            IncarnationId = incarnation,
        };
        cache.Apply(new AppliedRecord(offset, NowMs, null, MetadataRecordCodec.Write(record)));
    }

    private static SimulatedDisk NewDisk(int seed)
    {
        var disk = new SimulatedDisk(seed);
        disk.CreateDirectory(Directory);
        disk.FlushDirectory("/");
        return disk;
    }

    private static PartitionLog Open(SimulatedDisk disk, LogConfig config, long recoveryPoint = 0) =>
        PartitionLog.Open(
            disk,
            Directory,
            new TopicPartition("log", 0),
            config,
            new LogOpenOptions { RecoveryPoint = recoveryPoint, WallClockMs = NowMs }
        );

    private static AppendResult Append(PartitionLog log, int sequence, int leaderEpoch = 0)
    {
        using var batch = new RecordBatchBuilder
        {
            ProducerId = ProducerId,
            ProducerEpoch = 0,
            BaseSequence = sequence,
        };
        batch.Append(NowMs + sequence, NullableBytes.Null, new byte[20]);
        return log.AppendAsLeader(batch.Build().ToArray(), new LeaderEpoch(leaderEpoch), AppendOrigin.Client, NowMs);
    }
}
