using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

public sealed class JournalTests
{
    private const int Topics = 20;

    public static TheoryData<int> DiskSeeds => [.. Enumerable.Range(0, 20)];

    [Theory]
    [MemberData(nameof(DiskSeeds))]
    public void What_may_be_acknowledged_survives_a_power_loss(int diskSeed)
    {
        var test = new JournaledDirectory(diskSeed);
        PartitionLog[] logs = [test.Log("a"), test.Log("bb")];
        for (var i = 0; i < 10; i++)
            Array.ForEach(logs, log => test.Append(log, 2));
        Assert.All(logs, log => Assert.Equal((0, 20), (log.Journal.AcknowledgeableOffset, log.LogEndOffset)));
        test.Sync();
        Assert.All(logs, log => Assert.Equal(20, log.Journal.AcknowledgeableOffset));
        test.Append(logs[0]);

        test.CrashAndReopen();
        Assert.InRange(test.Log("a").LogEndOffset, 20, 21);
        Assert.Equal(20, test.Log("bb").LogEndOffset);
        Assert.Equal(
            [.. Enumerable.Range(0, 10).Select(i => 2L * i)],
            TestLog.ReadAll(test.Log("bb"), 0).Select(batch => batch.BaseOffset)
        );
        Assert.Empty(test.Directory.JournalReport.DamagedFiles);
    }

    [Fact]
    public void Segments_are_written_back_piece_by_piece_before_their_flush()
    {
        const int Piece = 64 << 10;
        var test = new JournaledDirectory();
        var log = test.Log();
        log.Config = log.Config with { SegmentBytes = 1 << 20 };
        var hints = new List<(DiskAdvice, long, int)>();
        test.Disk.Advised = (advice, position, bytes) => hints.Add((advice, position, bytes));
        while (log.SizeBytes < 2.5 * Piece)
        {
            test.Append(log, value: new string('x', 10_000));
            test.Sync();
            test.Directory.MaintainJournal();
        }

        Assert.Equal([(DiskAdvice.WriteBack, 0, Piece), (DiskAdvice.WriteBack, Piece, Piece)], hints);
        Assert.Equal(0, log.RecoveryPoint);
    }

    [Fact]
    public void One_flush_covers_all_logs()
    {
        var test = new JournaledDirectory();
        var logs = Enumerable.Range(1, Topics).Select(length => test.Log(new string('t', length))).ToList();
        logs.ForEach(log => test.Append(log));
        test.Sync();
        logs.ForEach(log => test.Append(log));
        var before = test.Disk.FlushCount;
        test.Sync();
        Assert.Equal(before + 1, test.Disk.FlushCount);
        Assert.All(logs, log => Assert.Equal(2, log.Journal.AcknowledgeableOffset));
    }

    [Fact]
    public void The_log_is_notified_when_more_may_be_acknowledged()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        test.Sync();
        var seen = new List<long>();
        log.Journal.Synced = () => seen.Add(log.Journal.AcknowledgeableOffset);
        test.Append(log);
        test.Append(log);
        test.Sync();
        Assert.Equal([2], seen);
    }

    [Theory]
    [MemberData(nameof(DiskSeeds))]
    public void Truncated_batches_do_not_come_back(int diskSeed)
    {
        var test = new JournaledDirectory(diskSeed);
        var log = test.Log();
        for (var i = 0; i < 10; i++)
            test.Append(log, value: "before");
        test.Sync();
        log.TruncateTo(4, TestBatch.StartMs);
        test.Append(log, 2, "after");

        test.CrashAndReopen();
        Assert.Contains(test.Log().LogEndOffset, new long[] { 4, 6 });
    }

    [Fact]
    public void A_log_that_changes_to_group_acknowledges_again_after_a_flush()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        log.Config = JournaledDirectory.Config with { FlushesInGroups = false };
        test.Append(log);
        Assert.Equal(1, log.Journal.AcknowledgeableOffset);
        log.Config = JournaledDirectory.Config;
        test.Append(log);
        test.Sync();
        Assert.Equal(0, log.Journal.AcknowledgeableOffset);
        test.Directory.MaintainJournal();
        Assert.Equal(2, log.Journal.AcknowledgeableOffset);
        test.CrashAndReopen();
        Assert.Equal(2, test.Log().LogEndOffset);
    }

    [Fact]
    public void A_journal_that_grows_too_large_has_its_logs_flushed()
    {
        const int LimitBytes = 8_000;
        var test = new JournaledDirectory(journalBytesMax: LimitBytes);
        var log = test.Log();
        for (var i = 0; i < 1_000; i++)
        {
            test.Append(log);
            test.Sync();
            test.Directory.MaintainJournal();
            Assert.InRange(
                test.JournalFiles.Sum(name => test.Disk.Stat($"{JournaledDirectory.Root}/{name}").LengthBytes),
                1,
                LimitBytes * 2
            );
        }

        Assert.InRange(log.RecoveryPoint, 900, 1_000);
        test.CrashAndReopen();
        Assert.Equal(1_000, test.Log().LogEndOffset);
    }

    [Theory]
    [MemberData(nameof(DiskSeeds))]
    public void Small_frames_seldom_lengthen_a_file_and_its_zeros_are_no_damage(int diskSeed)
    {
        var test = new JournaledDirectory(diskSeed, journalBytesMax: 160_000);
        var (log, lengths) = (test.Log(), new HashSet<(string, long)>());
        for (var i = 0; i < 400; i++)
        {
            test.Append(log);
            test.Sync();
            lengths.Add((test.JournalFiles[^1], test.Disk.Stat($"{JournaledDirectory.Root}/{test.JournalFiles[^1]}").LengthBytes));
        }

        Assert.InRange(test.JournalFiles.Count, 2, 5);
        Assert.InRange(lengths.Count, 1, 100);
        test.CrashAndReopen();
        Assert.Empty(test.Directory.JournalReport.DamagedFiles);
        Assert.Equal(400, test.Log().LogEndOffset);
    }

    [Fact]
    public void A_clean_stop_leaves_no_journal()
    {
        var test = new JournaledDirectory();
        test.Append(test.Log());
        test.Sync();
        Assert.NotEmpty(test.JournalFiles);
        test.Directory.Close(1);
        Assert.Empty(test.JournalFiles);
        test.Reopen();
        Assert.Equal((true, 1), (test.Directory.WasCleanlyClosed, test.Log().LogEndOffset));
    }

    [Fact]
    public void Frames_in_the_value_of_a_record_are_not_replayed_after_a_torn_write()
    {
        var other = new JournaledDirectory(markSeed: 1);
        other.Append(other.Log("victim"), value: "forged");
        other.Sync();
        var frames = other.Disk.ReadAllBytes($"{JournaledDirectory.Root}/{other.JournalFiles[0]}");

        var test = new JournaledDirectory(markSeed: 2);
        test.Log("victim");
        using var batch = new RecordBatchBuilder();
        batch.Append(TestBatch.StartMs, default, frames);
        Assert.True(test.Log().AppendAsLeader(batch.Build().ToArray(), TestLog.Epoch, AppendOrigin.Client, TestBatch.StartMs).Succeeded);
        test.Sync();
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        using (var journal = test.Disk.Open($"{JournaledDirectory.Root}/{test.JournalFiles[0]}", DiskOpen.Existing))
            journal.SetLength(journal.Length - 1);
        test.Reopen();
        Assert.Equal(0, test.Log("victim").LogEndOffset);
    }

    [Fact]
    public void A_new_topic_of_the_same_name_gets_no_records_of_the_former_one()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        test.Append(log);
        test.Sync();
        test.Directory.Delete(log.Partition);
        log = test.Directory.GetOrCreate(log.Partition, new Uuid(99), JournaledDirectory.Config, TestBatch.StartMs);
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        test.Disk.DeleteFile($"{log.Directory}/partition.metadata");
        test.Reopen();
        Assert.Equal(0, test.Log().LogEndOffset);
    }

    [Fact]
    public void A_full_disk_delays_acknowledgements_and_refuses_appends()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        test.Append(log);
        test.Disk.Faults.IsFull = path => path.StartsWith($"{JournaledDirectory.Root}/journal-", StringComparison.Ordinal);
        Assert.False(test.Sync());
        Assert.True(DiskFull.Is(Assert.Throws<IOException>(() => test.Append(log))));
        Assert.Equal((0, 1), (log.Journal.AcknowledgeableOffset, log.LogEndOffset));

        test.Disk.Faults.IsFull = null;
        Assert.True(test.Sync());
        test.Append(log);
        Assert.Equal((1, 2), (log.Journal.AcknowledgeableOffset, log.LogEndOffset));
        test.Sync();
        test.CrashAndReopen();
        Assert.Equal(2, test.Log().LogEndOffset);
    }

    [Fact]
    public void A_failed_flush_takes_the_log_directory_offline()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        test.Append(log);
        test.Disk.Faults.FailFlushIn = 1;
        Assert.Throws<IOException>(() => test.Sync());
        Assert.Throws<IOException>(() => test.Sync());
        Assert.Equal((true, 0), (test.Directory.IsOffline, log.Journal.AcknowledgeableOffset));
    }

    [Theory]
    [MemberData(nameof(DiskSeeds))]
    public void Entries_of_a_log_that_could_not_be_opened_stay_for_the_next_start(int diskSeed)
    {
        var test = new JournaledDirectory(diskSeed, journalBytesMax: 8_000);
        PartitionLog[] logs = [test.Log("a"), test.Log("bb")];
        Array.ForEach(logs, log => test.Append(log));
        test.Sync();
        test.Disk.Crash(SimulatedDiskCrash.PowerLoss);
        test.Disk.Faults.Unreadable = path => path.StartsWith(logs[0].Directory, StringComparison.Ordinal);
        test.Reopen();
        Assert.NotNull(test.Directory.OpenFailureOf(logs[0].Partition));
        for (var i = 0; i < 200; i++)
        {
            test.Append(test.Log("bb"));
            test.Sync();
        }

        test.Directory.Close(1);
        test.Disk.Allow();
        test.Reopen();
        Assert.Equal((1, 201), (test.Log("a").LogEndOffset, test.Log("bb").LogEndOffset));
    }

    [Fact]
    public void Truncated_batches_do_not_come_back_from_a_file_that_another_log_needs()
    {
        var test = new JournaledDirectory();
        PartitionLog[] logs = [test.Log("a"), test.Log("bb")];
        Array.ForEach(logs, log => test.Append(log, 2));
        test.Sync();
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        test.Disk.Faults.Unreadable = path => path.StartsWith(logs[0].Directory, StringComparison.Ordinal);
        test.Reopen();
        test.Log("bb").TruncateTo(0, TestBatch.StartMs);
        test.Directory.Close(1);
        test.Reopen();
        Assert.Equal(0, test.Log("bb").LogEndOffset);
    }

    /// <summary>As after a time in which Kafka used the directory, which ignores the journal.</summary>
    [Fact]
    public void A_log_that_went_on_under_a_later_leader_gets_nothing_from_the_journal()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        for (var i = 0; i < 5; i++)
            test.Append(log);
        test.Sync();
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);

        var options = new LogOpenOptions { WallClockMs = TestBatch.StartMs };
        var other = PartitionLog.Open(test.Disk, log.Directory, log.Partition, JournaledDirectory.Config, options);
        other.TruncateTo(2, TestBatch.StartMs);
        Assert.True(other.AppendAsLeader(TestBatch.Of(), new LeaderEpoch(7), AppendOrigin.Client, TestBatch.StartMs).Succeeded);
        other.Close();
        test.Reopen();
        Assert.Equal(3, test.Log().LogEndOffset);
    }

    [Fact]
    public void A_log_whose_records_were_deleted_up_to_the_middle_of_a_batch_is_restored()
    {
        for (var diskSeed = 0; diskSeed < 20; diskSeed++)
        {
            var test = new JournaledDirectory(diskSeed);
            var log = test.Log();
            for (var i = 0; i < 4; i++)
                test.Append(log, 5);
            test.Sync();
            log.Retention.AdvanceLogStartOffset(12);
            test.Directory.WriteCheckpoints();
            test.CrashAndReopen();
            log = test.Log();
            Assert.Equal((12, 20), (log.LogStartOffset, log.LogEndOffset));
            Assert.Equal([10, 15], TestLog.ReadAll(log, 12).Select(batch => batch.BaseOffset));
        }
    }
}
