using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

/// <summary>The size of the journal's files, and their recycling.</summary>
public sealed class JournalSpaceTests
{
    private static readonly string Value = new('x', 20_000);

    [Theory]
    [MemberData(nameof(JournalTests.DiskSeeds), MemberType = typeof(JournalTests))]
    public void The_former_frames_of_a_recycled_file_are_neither_replayed_nor_reported(int diskSeed)
    {
        var test = new JournaledDirectory(diskSeed, journalBytesMax: 16_000);
        var log = test.Log();
        Commit(test, log, 200 + diskSeed, "former");
        log.TruncateTo(10, TestBatch.StartMs);
        var spares = SpareCount(test);
        while (SpareCount(test) >= spares)
        {
            spares = SpareCount(test);
            Commit(test, log, 1, "later");
        }

        var end = log.LogEndOffset;
        test.CrashAndReopen(diskSeed % 2 == 0 ? SimulatedDiskCrash.PowerLoss : SimulatedDiskCrash.ProcessKill);

        Assert.Equal((end, 0), (test.Log().LogEndOffset, SpareCount(test)));
        Assert.Empty(test.Directory.JournalReport.DamagedFiles);
    }

    [Fact]
    public void No_frame_begins_inside_the_block_of_an_earlier_one()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        for (var valueBytes = 0; valueBytes < 2 * test.Disk.BlockBytes; valueBytes++)
            Commit(test, log, 1, Value[..valueBytes]);

        var bytes = test.Disk.ReadAllBytes($"{JournaledDirectory.Root}/{Assert.Single(test.JournalFiles)}");
        var starts = bytes.Chunk(test.Disk.BlockBytes).Count(block => block.AsSpan().StartsWith(bytes.AsSpan(0, sizeof(int))));
        Assert.Equal(log.LogEndOffset, starts);
    }

    [Theory]
    [InlineData(0, 24, 64)]
    [InlineData(1_000, 1, 10)]
    public void Only_a_busy_node_has_a_large_journal(int pauseMs, int megabytesMin, int megabytesMax)
    {
        var test = new JournaledDirectory(journalBytesMax: 256 << 20);
        var log = test.Log();
        log.Config = log.Config with { SegmentBytes = 1 << 30 };
        for (var i = 0; i < 1_300; i++, test.Clock.NowMs += pauseMs)
            Commit(test, log, 1, Value);

        var bytes = test.JournalFiles.Sum(name => test.Disk.Stat($"{JournaledDirectory.Root}/{name}").LengthBytes);
        Assert.InRange(bytes >> 20, megabytesMin, megabytesMax);
    }

    [Fact]
    public void Under_steady_load_few_commits_start_a_file()
    {
        var test = new JournaledDirectory(journalBytesMax: 256 << 20);
        var log = test.Log();
        log.Config = log.Config with { SegmentBytes = 1 << 30 };
        Commit(test, log, 40_000, "value");
        var names = new HashSet<string>(StringComparer.Ordinal);
        for (var i = 0; i < 16; i++)
        {
            Commit(test, log, 1_000, "value");
            names.UnionWith(test.JournalFiles.Where(name => !name.Contains("spare", StringComparison.Ordinal)));
        }

        Assert.InRange(names.Count, 2, 3);
    }

    [Fact]
    public void An_idle_node_deletes_its_spare_files()
    {
        var test = new JournaledDirectory(journalBytesMax: 16_000);
        var log = test.Log();
        while (SpareCount(test) == 0)
            Commit(test, log, 1, "value");

        test.Clock.NowMs += (long)test.Directory.MaintainJournal().TotalMilliseconds;

        Assert.Equal((Timeout.InfiniteTimeSpan, 0), (test.Directory.MaintainJournal(), SpareCount(test)));
    }

    private static int SpareCount(JournaledDirectory test) =>
        test.JournalFiles.Count(name => name.Contains("spare", StringComparison.Ordinal));

    private static void Commit(JournaledDirectory test, PartitionLog log, int count, string value)
    {
        for (var i = 0; i < count; i++)
        {
            test.Append(log, value: value);
            test.Sync();
            test.Directory.MaintainJournal();
        }
    }
}
