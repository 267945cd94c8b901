using LogCluster.Core;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

/// <summary>Only the journal has the records of a log, as after a power failure, and one of its frames is damaged.</summary>
public sealed class JournalDamageTests
{
    private const int FrameCount = 4;

    private static readonly TopicPartition Partition = new("t", 0);

    [Theory]
    [InlineData(1)]
    [InlineData(FrameCount - 1)]
    public void Every_flipped_bit_of_a_frame_is_repaired(int frame)
    {
        var frameBytes = Crash(out _).FrameBytes;
        for (var bit = 0; bit < 8 * frameBytes; bit++)
        {
            var path = Crash(out var test).Path;
            test.Disk.CorruptByte(path, (frame * frameBytes) + (bit / 8), (byte)(1 << (bit % 8)));
            test.Reopen();
            Assert.True(test.Directory.Find(Partition) is { LogEndOffset: FrameCount }, $"bit {bit} has cost records");
            Assert.Empty(test.Directory.JournalReport.DamagedFiles);
        }
    }

    [Fact]
    public void Any_damage_to_the_padding_is_repaired()
    {
        var (path, frameBytes) = Crash(out var test);
        for (var back = 1; back <= 42; back++)
            test.Disk.CorruptByte(path, (2 * frameBytes) - back, 0xa5);
        test.Reopen();
        Assert.Equal(FrameCount, TestLog.ReadAll(test.Log(), 0).Count);
    }

    [Fact]
    public void A_log_with_a_lost_entry_stays_closed_until_it_skips_the_offsets()
    {
        var (path, frameBytes) = Crash(out var test);
        using (var file = test.Disk.Open(path, DiskOpen.Existing))
            file.Write(frameBytes, new byte[frameBytes]);
        for (var start = 0; start < 2; start++)
        {
            test.Reopen();
            var damage = Assert.IsType<CorruptLogException>(test.Directory.OpenFailureOf(Partition));
            Assert.Equal((1, FrameCount, path), (damage.Offset, damage.End.Offset, damage.File));
            test.Directory.MaintainJournal();
            test.Directory.Close(1);
        }

        test.Reopen();
        test.Directory.OpenAfterJournalGap(Partition, skipsGap: true);
        Assert.Equal((1, path), test.Log().RecoveryReport.JournalGap);
        Assert.Contains($"{Path.GetFileName(path)}.damaged", test.JournalFiles);
        test.CrashAndReopen();
        Assert.Equal([1, 0, 1, 1], TestLog.ReadAll(test.Log(), 0).Select(batch => batch.RecordCount));
    }

    [Fact]
    public void A_log_that_fetches_its_records_again_ends_before_the_lost_entry()
    {
        var (path, frameBytes) = Crash(out var test);
        test.Disk.CorruptByte(path, frameBytes + 100, 0xff);
        test.Reopen();
        test.Directory.OpenAfterJournalGap(Partition, skipsGap: false);
        test.CrashAndReopen();
        Assert.Equal(1, test.Directory.Find(Partition)!.LogEndOffset);
    }

    [Fact]
    public void The_offsets_of_a_lost_last_entry_are_not_reused_and_other_logs_are_restored()
    {
        var test = new JournaledDirectory();
        PartitionLog[] logs = [test.Log(), test.Log("bb")];
        foreach (var log in logs)
        {
            test.Append(log, 3);
            test.Sync();
        }

        var path = LoseSegments(test, logs);
        test.Disk.CorruptByte(path, 130, 0xff);
        test.Reopen();
        Assert.Equal([path], test.Directory.JournalReport.DamagedFiles);
        Assert.Equal([Partition], test.Directory.JournalReport.Incomplete);
        test.Directory.OpenAfterJournalGap(Partition, skipsGap: true);
        Assert.Equal((3, 3), (test.Log().LogEndOffset, test.Log("bb").LogEndOffset));
    }

    [Fact]
    public void A_crash_before_a_log_has_joined_the_journal_leaves_no_gap()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        log.Config = JournaledDirectory.Config with { FlushesInGroups = false };
        test.Append(log);
        log.Config = JournaledDirectory.Config;
        test.Append(log);
        test.Sync();
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        test.Disk.DeleteFile($"{log.Directory}/00000000000000000000.log");
        test.Reopen();
        Assert.Null(test.Directory.OpenFailureOf(Partition));
    }

    private static (string Path, int FrameBytes) Crash(out JournaledDirectory test)
    {
        test = new JournaledDirectory();
        var log = test.Log();
        for (var i = 0; i < FrameCount; i++)
        {
            test.Append(log);
            test.Sync();
        }

        var path = LoseSegments(test, log);
        var bytes = test.Disk.ReadAllBytes(path).AsSpan();
        return (path, 1 + bytes[1..].IndexOf(bytes[..sizeof(int)]));
    }

    /// <summary>Returns the path of the journal file.</summary>
    private static string LoseSegments(JournaledDirectory test, params PartitionLog[] logs)
    {
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        foreach (var log in logs)
            test.Disk.DeleteFile($"{log.Directory}/00000000000000000000.log");
        return $"{JournaledDirectory.Root}/{test.JournalFiles[0]}";
    }
}
