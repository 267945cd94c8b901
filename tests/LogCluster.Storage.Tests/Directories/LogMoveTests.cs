using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Directories;

/// <summary>Moves between the log directories of a node (KIP-113).</summary>
public sealed class LogMoveTests : IDisposable
{
    private static readonly TopicPartition Partition = new("t", 0);
    private static readonly Uuid Topic = new(1234567);
    private readonly string _root = Directory.CreateTempSubdirectory("logcluster-moves-").FullName;
    private readonly SimulatedDisk _disk = new(3);

    public void Dispose() => Directory.Delete(_root, recursive: true);

    private LogDirectorySet Open(IDisk? disk = null)
    {
        var set = LogDirectorySet.Open(
            disk ?? _disk,
            ["/one", "/two", "/three"],
            new LogDirectoryOptions { Config = TestLog.Small, WallClockMs = 0 }
        );
        foreach (var (index, directory) in set.All.Index().Where(entry => entry.Item.Meta is null))
            directory.Format(new MetaProperties("cluster", new NodeId(4), new Uuid((ulong)(1_000 + index))));
        return set;
    }

    private static PartitionLog Create(LogDirectorySet set) => set.GetOrCreate(Partition, Topic, TestLog.Small, 0);

    private static void Append(PartitionLog log, int count = 1, int epoch = 1)
    {
        for (var i = 0; i < count; i++)
            Assert.True(log.AppendAsLeader(TestBatch.Of(3, $"{epoch}-{i}"), new LeaderEpoch(epoch), AppendOrigin.Client, 0).Succeeded);
    }

    private static LogMove Begin(LogDirectorySet set, PartitionLog log, int target)
    {
        set.BeginMove(log, set.All[target], Topic, 0);
        return Assert.Single(set.Moves);
    }

    private static void Copy(LogMove move)
    {
        Assert.Equal(ErrorCode.None, move.CopyNext(0, out _));
        Assert.Equal(ErrorCode.None, move.CopyNext(0, out var left));
        Assert.Equal(0, left);
    }

    [Fact]
    public void The_copy_follows_truncations_and_deletions()
    {
        using var set = Open();
        var log = Create(set);
        Append(log, 20);
        // In the middle of a batch.
        log.Retention.AdvanceLogStartOffset(31);
        var move = Begin(set, log, 1);
        Copy(move);
        log.TruncateTo(42, 0);
        log.AssignLeaderEpoch(new LeaderEpoch(2));
        Append(log, 30, epoch: 2);
        Copy(move);
        log.Retention.AdvanceLogStartOffset(100);
        Append(log, 1, epoch: 2);
        Copy(move);
        log.TruncateFullyAndStartAt(7, 0);
        Append(log, 2, epoch: 3);
        var expected = TestLog.ReadAll(log, log.LogStartOffset).Select(ModelLog.Identity).ToList();
        Assert.True(set.TryFinish(move, 0));
        Assert.Equal("/two", set.Of(log).Path);
        Assert.Equal((7, 13), (log.LogStartOffset, log.LogEndOffset));
        Assert.Equal(expected, TestLog.ReadAll(log, 7).Select(ModelLog.Identity));
        Append(log, 1, epoch: 3);
        Assert.Empty(set.Moves);
    }

    [Fact]
    public async Task A_move_that_is_cancelled_and_begun_again_during_its_last_flush_does_not_finish()
    {
        using var disk = new SlowDisk(_disk, ".log");
        using var set = Open(disk);
        var log = Create(set);
        Append(log, 5);
        var move = Begin(set, log, 1);
        Copy(move);
        var finishing = Task.Run(() => set.TryFinish(move, 0));
        Assert.True(disk.Begun.Wait(TimeSpan.FromSeconds(30)));
        set.EndMove(log, 0);
        var next = Begin(set, log, 1);
        disk.Resume();

        Assert.False(await finishing);
        Assert.True(set.TryFinish(next, 0));
        Assert.Equal(("/two", 15), (set.Of(log).Path, log.LogEndOffset));
    }

    [Fact]
    public void A_restart_continues_a_move()
    {
        var set = Open();
        var log = Create(set);
        Append(log, 20);
        Copy(Begin(set, log, 2));
        set.Close(1);
        set = Open();
        log = Create(set);
        var move = Assert.Single(set.Moves);
        Assert.Equal((log.LogEndOffset, "/three"), (move.NextOffset, move.Target.Path));
        Assert.True(set.TryFinish(move, 0));
        set.Close(1);
        using var last = Open();
        Assert.Equal("/three", last.Of(Create(last)).Path);
        Assert.Equal(60, Create(last).LogEndOffset);
    }

    [Theory]
    [InlineData(2, 60)]
    [InlineData(1, null)]
    public void Without_its_log_a_partition_keeps_the_copy_that_the_controller_knows(int knownDirectory, int? endOffset)
    {
        var set = Open();
        var log = Create(set);
        Append(log, 20);
        Copy(Begin(set, log, 2));
        set.Close(1);
        _disk.DeleteDirectory($"/one/{Partition}");
        set = Open();
        Assert.True(set.HasFuture(Partition));
        set.RecoverFuture(Partition, Topic, set.All[knownDirectory].Id, 0);
        Assert.Equal(endOffset, (int?)set.Find(Partition)?.LogEndOffset);
        Assert.False(set.HasFuture(Partition));
        set.Dispose();
    }

    [Fact]
    public void Another_target_replaces_a_move_and_the_own_directory_ends_it()
    {
        using var set = Open();
        var log = Create(set);
        Append(log);
        Copy(Begin(set, log, 1));
        Assert.Equal("/three", Begin(set, log, 2).Target.Path);
        Assert.True(log.IsMoving);
        set.BeginMove(log, set.All[0], Topic, 0);
        Assert.Empty(set.Moves);
        Assert.False(log.IsMoving);
        Assert.All(["/two", "/three"], path =>
            Assert.DoesNotContain(_disk.ListDirectories(path), name => name.EndsWith("-future", StringComparison.Ordinal))
        );
    }

    [Fact]
    public void A_broken_target_does_not_harm_the_log()
    {
        using var set = Open();
        var log = Create(set);
        Append(log, 20);
        var move = Begin(set, log, 1);
        _disk.Faults.BrokenDirectory = "/two";
        Assert.ThrowsAny<IOException>(() => move.CopyNext(0, out _));
        set.BeginMove(log, set.All[0], Topic, 0);
        Append(log);
        Assert.Equal("/one", set.Of(log).Path);
    }

    [Fact]
    public void A_log_whose_old_directory_fails_lives_on_in_the_new_one()
    {
        var set = Open();
        var log = Create(set);
        Append(log, 20);
        var move = Begin(set, log, 1);
        Copy(move);
        _disk.Faults.BrokenDirectory = "/one";
        Assert.True(set.TryFinish(move, 0));
        Append(log);
        log.Flush();
        Assert.True(set.All[0].IsOffline);
        set.Dispose();
        // Both directories may have a log now, and the metadata names the second one.
        _disk.Faults.BrokenDirectory = null;
        _disk.Crash(SimulatedDiskCrash.PowerLoss);
        set = Open();
        set.SetDuplicatesAside(Partition, Topic, set.All[1].Id);
        Assert.Equal((63, "/two"), (Assert.Single(set.Logs).LogEndOffset, set.Of(Create(set)).Path));
        set.Dispose();
    }

    [Fact]
    public void A_target_without_room_for_its_checkpoints_does_not_harm_the_log()
    {
        using var set = Open();
        var log = Create(set);
        Append(log, 20);
        var move = Begin(set, log, 1);
        _disk.Faults.Full = path => Path.GetDirectoryName(path) == "/two";
        Assert.ThrowsAny<IOException>(() => set.TryFinish(move, 0));
        set.BeginMove(log, set.All[0], Topic, 0);
        Append(log);
        Assert.Equal((63, "/one"), (log.LogEndOffset, set.Of(log).Path));
    }

    [Fact]
    public void A_log_can_be_deleted_while_its_copy_cannot()
    {
        using var set = Open();
        Begin(set, Create(set), 1);
        _disk.Faults.BrokenDirectory = "/two";
        Assert.ThrowsAny<IOException>(() => set.Delete(Partition));
        Assert.Null(set.Find(Partition));
        Assert.False(_disk.DirectoryExists($"/one/{Partition}"));
    }

    [Fact]
    public void A_checkpoint_that_is_written_during_the_end_of_a_move_keeps_records_deleted()
    {
        var set = Open();
        var log = Create(set);
        Append(log, 20);
        var move = Begin(set, log, 1);
        Copy(move);
        var isMoved = false;
        _disk.Faults.Unreadable = path =>
        {
            if (isMoved || !path.StartsWith("/two/log-start-offset-checkpoint", StringComparison.Ordinal))
                return false;
            isMoved = true;
            Assert.True(set.TryFinish(move, 0));
            log.Retention.AdvanceLogStartOffset(30);
            set.WriteCheckpoints();
            return false;
        };
        set.All[1].WriteCheckpoints();
        Assert.True(isMoved);
        set.Dispose();
        _disk.Crash(SimulatedDiskCrash.PowerLoss);
        set = Open();
        Assert.Equal((30, 60), (Create(set).LogStartOffset, Create(set).LogEndOffset));
        set.Dispose();
    }

    [Fact]
    public void A_reader_may_open_a_segment_at_the_end_of_a_move()
    {
        var set = Open();
        Append(Create(set), 5);
        set.Close(1);
        set = Open();
        var log = Create(set);
        var move = Begin(set, log, 1);
        var isMoved = false;
        _disk.Faults.Unreadable = path =>
        {
            if (
                isMoved
                || !path.StartsWith($"/one/{Partition}/", StringComparison.Ordinal)
                || !path.EndsWith(".log", StringComparison.Ordinal)
            )
                return false;
            isMoved = true;
            Assert.True(set.TryFinish(move, 0));
            return false;
        };
        Assert.Equal(5, TestLog.ReadAll(log, 0).Count);
        Assert.True(isMoved);
        set.Dispose();
    }

    [Fact]
    public void A_thread_that_waits_for_the_end_of_a_move_counts_only_durable_records()
    {
        using var set = Open();
        var log = Create(set);
        log.Config = log.Config with { FlushesInGroups = true };
        Append(log, 5);
        log.Flush();
        var move = Begin(set, log, 1);
        Copy(move);
        var counted = -1L;
        var waiting = new Thread(() => counted = log.Journal.AcknowledgeableOffset);
        _disk.Faults.Unreadable = _ =>
        {
            // Called while the log holds its lock.
            if (waiting.ThreadState != ThreadState.Unstarted)
                return false;
            waiting.Start();
            Assert.True(SpinWait.SpinUntil(() => waiting.ThreadState == ThreadState.WaitSleepJoin, TimeSpan.FromSeconds(30)));
            Assert.True(set.TryFinish(move, 0));
            Append(log);
            return false;
        };
        // Its file was in the directory that the log has left meanwhile.
        Assert.ThrowsAny<IOException>(() => log.AppendAsLeader(TestBatch.Of(), new LeaderEpoch(2), AppendOrigin.Client, 0));
        waiting.Join();
        Assert.Equal((15, 18), (counted, log.LogEndOffset));
    }

    [Fact]
    public void Compaction_waits_for_the_end_of_a_move()
    {
        using var set = Open();
        var log = Create(set);
        log.Config = log.Config with { Compacts = true };
        Append(log, 50);
        log.Flush();
        Assert.NotNull(CompactionRange.Find(log, log.LogEndOffset, 0));
        var move = Begin(set, log, 1);
        Assert.Null(CompactionRange.Find(log, log.LogEndOffset, 0));
        Copy(move);
        Assert.True(set.TryFinish(move, 0));
        Assert.NotNull(CompactionRange.Find(log, log.LogEndOffset, 0));
    }

    [Fact]
    public async Task Readers_and_a_writer_notice_nothing()
    {
        var config = TestLog.Small with { SegmentBytes = 20_000, FileDeleteDelayMs = 0 };
        var disk = new BoundedDisk(PosixDisk.Instance, 20);
        using var set = LogDirectorySet.Open(
            disk,
            [Path.Combine(_root, "a"), Path.Combine(_root, "b")],
            new LogDirectoryOptions { Config = config }
        );
        var log = set.GetOrCreate(Partition, Topic, config, 0);
        Append(log);
        using var stop = new CancellationTokenSource();
        var writer = Task.Run(() =>
        {
            while (!stop.IsCancellationRequested)
            {
                Append(log);
                Thread.Yield();
            }
        });
        var readers = Enumerable.Range(0, 2).Select(seed => Task.Run(() => Read(log, new Random(seed), stop.Token))).ToList();
        var (moves, attempts) = (0, 0);
        for (var turn = 0; turn < 10; turn++)
        {
            set.BeginMove(log, set.All[1 - (turn % 2)], Topic, 0);
            while (set.Moves is [var move] && attempts++ < 1000)
                moves += set.TryFinish(move, 0) ? 1 : 0;

            set.PurgeDeleted(0);
        }

        await stop.CancelAsync();
        await Task.WhenAll([writer, .. readers]);
        Assert.Equal(10, moves);
        Assert.Equal(log.LogEndOffset, TestLog.ReadAll(log, 0, maxBytes: 1 << 20)[^1].NextOffset);
    }

    private static void Read(PartitionLog log, Random random, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            var read = log.ReadChecked(random.NextInt64(log.LogEndOffset), 5_000);
            Assert.Equal(ErrorCode.None, read.Error);
            using var slice = read.Slice;
            if (slice is null)
                continue;
            var bytes = new byte[slice.Length];
            slice.CopyTo(0, bytes);
            var count = 0;
            foreach (var batch in new RecordBatchEnumerator(bytes))
            {
                Assert.True(batch.IsCrcValid());
                count++;
            }

            Assert.True(count > 0);
            _ = log.FindByTimestamp(TestBatch.StartMs);
        }
    }
}
