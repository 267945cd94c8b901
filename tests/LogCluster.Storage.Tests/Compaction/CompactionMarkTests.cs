using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Compaction;

/// <summary>The durability of compaction marks and replacement logs (docs/internals/replication.md#refetch-after-compaction).</summary>
public sealed class CompactionMarkTests
{
    private const long NowMs = TestBatch.StartMs;

    private static readonly TopicPartition Name = new("t", 0);
    private static readonly Uuid TopicId = new(7);

    [Fact]
    public void No_crash_leaves_a_removed_tombstone_without_its_mark() =>
        CrashAtEachStep(
            directories => Compact(directories.Find(Name)!, NowMs + 1_000),
            log => Assert.True(HasTombstone(log) || log.Marks.Current.EndOffset >= 2)
        );

    [Fact]
    public void A_crash_during_a_refetch_leaves_the_old_log_or_the_complete_replacement() =>
        CrashAtEachStep(
            directories =>
            {
                directories.WriteCheckpoints();
                directories.Find(Name)!.Marks.RequireRefetch();
                Replace(directories.All[0]);
            },
            log =>
            {
                var isOldLog = log.LogEndOffset == 3;
                if (!isOldLog)
                    Assert.Equal((2, null, false), (log.LogEndOffset, log.CompactedOffset, log.Marks.RequiresRefetch));
            }
        );

    [Fact]
    public void A_refetch_retains_an_old_directory_that_contains_saved_records()
    {
        var disk = new SimulatedDisk(1);
        using var directories = Prepare(disk);
        TruncatedRecords.Save(directories.Find(Name)!, offset: 2);

        Replace(directories.All[0]);
        directories.PurgeDeleted(long.MaxValue);

        Assert.Single(disk.ListDirectories("/a"), name => name.EndsWith("-stray", StringComparison.Ordinal));
    }

    [Fact]
    public void A_follower_that_starts_fetching_during_a_compaction_retains_its_tombstones()
    {
        using var directories = Prepare(new(1));
        var (log, calls) = (directories.Find(Name)!, 0);

        Compact(log, NowMs + 1_000, () => calls++ == 0 ? long.MaxValue : 1);
        Assert.Equal((true, CompactionMark.None), (HasTombstone(log), log.Marks.Current));

        Compact(log, NowMs + 1_000, () => 2);
        Assert.Equal((false, 2), (HasTombstone(log), log.Marks.Current.EndOffset));
    }

    [Fact]
    public void The_mark_moves_with_its_log_and_a_damaged_mark_covers_the_whole_log()
    {
        var disk = new SimulatedDisk(1);
        using (var directories = Prepare(disk))
        {
            var log = directories.Find(Name)!;
            log.Marks.RequireRefetch();
            directories.BeginMove(log, directories.All[1], TopicId, NowMs);
            Assert.True(directories.TryFinish(directories.Moves[0], NowMs));
        }

        using (var directories = Open(disk))
            Assert.True(directories.Find(Name)!.Marks.RequiresRefetch);

        disk.ReplaceText("/b/t-0/compaction-mark", "0 0 0 0\n");
        using (var directories = Open(disk))
            Assert.Equal(3, directories.Find(Name)!.Marks.Current.EndOffset);
    }

    [Fact]
    public void A_refetch_is_cancelled_if_another_binary_has_continued_the_log()
    {
        var disk = new SimulatedDisk(1);
        using (var directories = Prepare(disk))
        {
            directories.Find(Name)!.Marks.RequireRefetch();
            Append(directories.Find(Name)!, "key", "after a rollback");
        }

        using (var directories = Open(disk))
            Assert.False(directories.Find(Name)!.Marks.RequiresRefetch);
    }

    [Fact]
    public void A_restart_raises_the_mark_only_if_another_binary_has_compacted_the_log()
    {
        var disk = new SimulatedDisk(1);
        using (var directories = Prepare(disk))
            directories.WriteCheckpoints();
        using (var directories = Open(disk))
            Assert.Equal((2, CompactionMark.None), (directories.Find(Name)!.CompactedOffset, directories.Find(Name)!.Marks.Current));

        disk.ReplaceText("/a/cleaner-offset-checkpoint", "0\n1\nt 0 3\n");
        using (var directories = Open(disk))
        {
            Append(directories.Find(Name)!, "other", "2");
            Compact(directories.Find(Name)!, NowMs);
            directories.WriteCheckpoints();
        }

        using (var directories = Open(disk))
            Assert.Equal((4, 3), (directories.Find(Name)!.CompactedOffset, directories.Find(Name)!.Marks.Current.EndOffset));
    }

    private static void CrashAtEachStep(Action<LogDirectorySet> change, Action<PartitionLog> check)
    {
        for (var (step, hasCrashed) = (1, true); hasCrashed; step++)
        {
            var disk = new SimulatedDisk(step);
            var directories = Prepare(disk);
            disk.Faults.CrashIn = step;
            var failure = Record.Exception(() => change(directories));
            hasCrashed = disk.Faults.CrashIn == 0;
            Assert.True(hasCrashed || failure is null, $"{failure}");
            disk.Faults.CrashIn = 0;
            disk.Crash(SimulatedDiskCrash.PowerLoss);

            using var recovered = Open(disk);
            recovered.RecoverFuture(Name, TopicId, recovered.All[0].Id, NowMs);
            check(recovered.Find(Name)!);
        }
    }

    private static LogDirectorySet Open(SimulatedDisk disk) =>
        LogDirectorySet.Open(disk, ["/a", "/b"], new() { Config = CompactedLog.Config });

    /// <summary>Creates a log whose tombstone at offset 1 has a delete horizon.</summary>
    private static LogDirectorySet Prepare(SimulatedDisk disk)
    {
        var directories = Open(disk);
        var log = directories.GetOrCreate(Name, TopicId, CompactedLog.Config, NowMs);
        Append(log, "key", "1");
        Append(log, "key", null);
        Compact(log, NowMs);
        Append(log, "other", "1");
        log.Flush();
        return directories;
    }

    private static void Replace(LogDirectory directory)
    {
        var replacement = directory.Replacements.Create(Name, TopicId, CompactedLog.Config, NowMs);
        Append(replacement, "a", "new");
        Append(replacement, "b", "new");
        directory.Replacements.Install(replacement, NowMs);
    }

    private static void Append(PartitionLog log, string key, string? value) =>
        Assert.True(log.AppendAsLeader(TestBatch.Keyed([(key, value)]), new(0), AppendOrigin.Client, NowMs).Succeeded);

    private static void Compact(PartitionLog log, long nowMs, Func<long>? retainedFrom = null)
    {
        log.Roll(nowMs);
        log.Flush();
        var range = CompactionRange.Find(log, log.LogEndOffset, nowMs)!.Value;
        _ = new LogCompaction(log, range, (1, 2), 1 << 20, nowMs) { RetainedFromOffset = retainedFrom ?? (() => long.MaxValue) }
            .Run()
            .Count();
    }

    private static bool HasTombstone(PartitionLog log)
    {
        using var cursor = new LogCursor(log, offset: 1);
        return cursor.MoveNext() && cursor.Header is { BaseOffset: 1, RecordCount: 1 };
    }
}
