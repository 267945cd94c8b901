using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>The maintenance waits for the disk, while a request appends to the same log or flushes it.</summary>
public sealed class ConcurrentFlushTests
{
    private const string FirstSegment = "00000000000000000000.log";

    private readonly SimulatedDisk _disk = new(1);

    [Fact]
    public async Task The_recovery_point_waits_for_the_slower_of_two_flushes()
    {
        using var slow = new SlowDisk(_disk, FirstSegment);
        var log = Open(slow);
        Append(log);
        log.Roll(0);
        var first = Task.Run(() => log.Flush());
        slow.Begun.Wait();
        Append(log);
        var second = await FlushUntilBlockedAsync(log);
        Assert.Equal(0, log.RecoveryPoint);
        slow.Resume();
        await Task.WhenAll(first, second);
        Assert.Equal(2, log.RecoveryPoint);
        _disk.Crash(SimulatedDiskCrash.PowerLoss);
        Assert.Equal(2, Open(_disk, recoveryPoint: 2).LogEndOffset);
    }

    [Fact]
    public async Task A_flush_beside_one_that_fails_fails_too()
    {
        using var slow = new SlowDisk(_disk, FirstSegment);
        var log = Open(slow);
        Append(log);
        var first = Task.Run(() => log.Flush());
        slow.Begun.Wait();
        Append(log);
        var second = await FlushUntilBlockedAsync(log);
        _disk.Faults.FailFlushIn = 1;
        slow.Resume();
        await Assert.ThrowsAsync<IOException>(() => first);
        await Assert.ThrowsAsync<IOException>(() => second);
        Assert.True(log.IsFailed);
        Assert.Equal(0, log.RecoveryPoint);
    }

    [Fact]
    public async Task A_flush_does_not_fail_a_log_that_is_truncated_meanwhile()
    {
        using var slow = new SlowDisk(_disk, FirstSegment);
        var log = Open(slow);
        Append(log);
        log.Roll(0);
        var flush = Task.Run(() => log.Flush());
        slow.Begun.Wait();
        log.TruncateFullyAndStartAt(5, 0);
        slow.Resume();
        await flush;
        Assert.False(log.IsFailed);
    }

    [Theory]
    [InlineData(FirstSegment)]
    [InlineData(".snapshot")]
    [InlineData("leader-epoch-checkpoint")]
    public async Task An_append_does_not_wait_for_the_flush_of_any_file(string file)
    {
        using var slow = new SlowDisk(_disk, file);
        var log = Open(slow);
        Append(log);
        log.Roll(0);
        await AppendDuringAsync(slow, log, () => log.Flush());
        Assert.Equal(1, log.RecoveryPoint);
    }

    [Fact]
    public async Task An_append_does_not_wait_while_a_deleted_segment_is_unlinked()
    {
        using var slow = new SlowDisk(_disk, FirstSegment + ".deleted");
        var log = Open(slow);
        Append(log);
        log.Roll(0);
        log.Retention.AdvanceLogStartOffset(1);
        Assert.Equal(1, log.Retention.DeleteOldSegments(1, 0));
        await AppendDuringAsync(slow, log, () => log.Retention.PurgeDeleted(long.MaxValue));
        Assert.DoesNotContain(_disk.ListFiles(TestLog.Directory), name => name.EndsWith(".deleted", StringComparison.Ordinal));
    }

    /// <summary>Starts a flush, and returns it when it has ended or waits.</summary>
    private static async Task<Task> FlushUntilBlockedAsync(PartitionLog log)
    {
        Thread? thread = null;
        var flush = Task.Run(() =>
        {
            Volatile.Write(ref thread, Thread.CurrentThread);
            log.Flush();
        });
        await Wait.UntilAsync(() => flush.IsCompleted || Volatile.Read(ref thread)?.ThreadState.HasFlag(ThreadState.WaitSleepJoin) == true);
        return flush;
    }

    /// <summary>If the append waited for the maintenance, the slow call would time out and fail it.</summary>
    private static async Task AppendDuringAsync(SlowDisk slow, PartitionLog log, Action maintenance)
    {
        var running = Task.Run(maintenance);
        Assert.True(slow.Begun.Wait(TimeSpan.FromSeconds(30)));
        Append(log);
        slow.Resume();
        await running;
    }

    private static PartitionLog Open(IDisk disk, long recoveryPoint = 0)
    {
        disk.CreateDirectory(TestLog.Directory);
        disk.FlushDirectory("/");
        disk.FlushDirectory("/data");
        return PartitionLog.Open(
            disk,
            TestLog.Directory,
            new TopicPartition("t", 0),
            TestLog.Small,
            new LogOpenOptions { RecoveryPoint = recoveryPoint }
        );
    }

    private static void Append(PartitionLog log) =>
        Assert.True(log.AppendAsLeader(TestBatch.Of(), TestLog.Epoch, AppendOrigin.Client, 0).Succeeded);
}
