using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Directories;

public sealed class LogCheckpointsTests
{
    private const string Root = "/data";
    private readonly SimulatedDisk _disk = new(3);
    private LogDirectory _directory;

    public LogCheckpointsTests()
    {
        _disk.CreateDirectory(Root);
        _disk.FlushDirectory("/");
        _directory = Open();
    }

    [Fact]
    public void A_delayed_write_does_not_drop_the_start_offset_of_a_new_log()
    {
        var (logs, isDelayed) = (new List<PartitionLog>(), true);
        LogCheckpoints? checkpoints = null;
        checkpoints = new(_disk, Root, () => [.. logs], unopened: Overtake);
        checkpoints.Write();
        Assert.Equal([3L], OffsetCheckpoint.Read(_disk, $"{Root}/{OffsetCheckpoint.LogStartFile}").Values);

        // Runs after the first write has listed the logs.
        HashSet<TopicPartition> Overtake()
        {
            if (isDelayed)
            {
                isDelayed = false;
                logs.Add(CreateTrimmed(index: 0, startOffset: 3));
                Assert.True(checkpoints!.TryWriteStartOf(logs[0], monotonicMs: 0));
            }

            return [];
        }
    }

    [Fact]
    public void The_logs_of_a_full_disk_share_one_failed_write()
    {
        var logs = Enumerable.Range(0, 20).Select(index => CreateTrimmed(index, startOffset: 3)).ToList();
        var attemptCount = 0;
        _disk.Faults.IsFull = path => path.Contains("checkpoint", StringComparison.Ordinal) && ++attemptCount > 0;
        Assert.All(logs, log => Assert.False(log.TryCheckpointStart(monotonicMs: 0)));
        Assert.Equal(1, attemptCount);
        _disk.Faults.IsFull = null;
        Assert.All(logs, log => Assert.True(log.TryCheckpointStart(monotonicMs: 1_000)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Segments_that_retention_deleted_before_the_checkpoint_stay_deleted(bool isKilledBetween)
    {
        // Each power loss keeps a random part of what is unflushed.
        for (var index = 0; index < 20; index++)
        {
            var log = CreateTrimmed(index, startOffset: 3);
            var startOffset = log.View.Segments[^1].BaseOffset;
            log.Retention.AdvanceLogStartOffset(startOffset);
            Assert.NotEqual(0, log.Retention.DeleteOldSegments(log.LogEndOffset, TestBatch.StartMs));
            if (isKilledBetween)
            {
                _disk.Crash(SimulatedDiskCrash.ProcessKill);
                log = Open().Find(log.Partition)!;
            }

            Assert.True(log.TryCheckpointStart(monotonicMs: 0));
            _disk.Crash(SimulatedDiskCrash.PowerLoss);
            _directory = Open();
            Assert.Equal(startOffset, _directory.Find(log.Partition)!.LogStartOffset);
        }
    }

    [Fact]
    public void A_follower_that_restarts_its_log_at_the_batch_around_the_start_offset_checkpoints_again()
    {
        var log = CreateTrimmed(index: 0, startOffset: 3);
        Assert.True(log.TryCheckpointStart(monotonicMs: 0));
        log.TruncateFullyAndStartAt(2, TestBatch.StartMs);
        Assert.True(log.AppendAsLeader(TestBatch.Of(2), new LeaderEpoch(1), AppendOrigin.Client, 0).Succeeded);
        log.Retention.AdvanceLogStartOffset(3);
        Assert.Equal((2, true), (log.DurableStart.Offset, log.DurableStart.RequiresRetry));

        Assert.True(log.TryCheckpointStart(monotonicMs: 0));
        _disk.Crash(SimulatedDiskCrash.PowerLoss);
        Assert.Equal(3, Open().Find(log.Partition)!.LogStartOffset);
    }

    private LogDirectory Open() =>
        LogDirectory.Open(_disk, Root, new LogDirectoryOptions { Config = TestLog.Small, WallClockMs = TestBatch.StartMs });

    private PartitionLog CreateTrimmed(int index, long startOffset)
    {
        var log = _directory.GetOrCreate(new("t", index), new Uuid(7), TestLog.Small, 0);
        for (var i = 0; i < 20; i++)
            Assert.True(log.AppendAsLeader(TestBatch.Of(2), new LeaderEpoch(1), AppendOrigin.Client, 0).Succeeded);
        log.Flush();
        log.Retention.AdvanceLogStartOffset(startOffset);
        return log;
    }
}
