using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>
/// Logs with many segments, batches and transactions. Costs are counted, not timed; <c>make bench ARGS=scale</c> times them.
/// </summary>
public sealed class LargeNumbersTests
{
    private const int Segments = 1_000;
    private const int OpenFilesMax = 20;

    [Fact]
    public void Retention_keeps_few_files_open()
    {
        var (test, disk, log) = ManySegments(TestLog.Small with { RetentionMs = 1 });
        Assert.Equal(Segments, log.Retention.DeleteOldSegments(log.LogEndOffset, test.NowMs + 10));
        Assert.InRange(disk.OpenCountMax, 1, 100);
    }

    [Fact]
    public void Compaction_keeps_few_files_open()
    {
        var (test, disk, log) = ManySegments(CompactedLog.Config with { SegmentBytes = 1 << 20 });
        _ = new LogCompaction(log, CompactionRange.Find(log, log.LogEndOffset, test.NowMs)!.Value, (1, 2), 1 << 20, test.NowMs)
            .Run()
            .Count();
        Assert.InRange(log.SegmentCount, 2, 20);
        Assert.InRange(disk.OpenCountMax, 1, 250);
    }

    [Fact]
    public void A_second_search_by_time_reads_no_index_of_older_segments()
    {
        var (test, disk, log) = ManySegments(TestLog.Small);
        Assert.Null(log.FindByTimestamp(test.NowMs + 1_000_000));
        var before = disk.BytesRead;
        Assert.Null(log.FindByTimestamp(test.NowMs + 1_000_000));
        Assert.Equal(before, disk.BytesRead);
    }

    [Fact]
    public void A_truncation_keeps_few_files_open()
    {
        var (test, disk, log) = ManySegments(TestLog.Small);
        Assert.Equal(1, log.TruncateTo(1, test.NowMs));
        Assert.InRange(disk.OpenCountMax, 1, 100);
    }

    [Fact]
    public void Retention_that_fails_keeps_no_renamed_segment_in_the_log()
    {
        var (test, _, log) = ManySegments(TestLog.Small with { RetentionMs = 1 });
        test.Disk.Faults.Unrenamable = path => path.EndsWith("00020.log", StringComparison.Ordinal);
        Assert.ThrowsAny<IOException>(() => log.Retention.DeleteOldSegments(log.LogEndOffset, test.NowMs + 10));
        Assert.Equal((20, false), (log.LogStartOffset, log.IsFailed));
    }

    [Fact]
    public void Recovery_reads_a_segment_once_and_in_large_pieces()
    {
        var test = new TestLog(new LogConfig());
        for (var i = 0; i < 2_000; i++)
            test.Append(1, new string('x', 2_000));
        test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
        var disk = new CountingDisk(test.Disk);
        using var log = Open(disk, test.Config, isClean: false);
        Assert.Equal(2_000, log.LogEndOffset);
        Assert.InRange(disk.BytesRead, log.SizeBytes, log.SizeBytes * 1.05);
        Assert.InRange(disk.ReadCount, 1, 50);
    }

    [Fact]
    public void Recovery_of_ten_times_as_many_aborts_allocates_about_ten_times_as_much()
    {
        var few = BytesToRecover(aborts: 1_000);
        Assert.InRange(BytesToRecover(aborts: 10_000), few, few * 15);

        static long BytesToRecover(int aborts)
        {
            var test = new TestLog(new LogConfig());
            for (var i = 0; i < aborts; i++)
            {
                test.Append(TestBatch.Of(producerId: 7, producerEpoch: 0, sequence: i, transactional: true));
                test.Append(TestBatch.Marker(commit: false, 7, 0), AppendOrigin.Coordinator);
            }

            test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
            var before = GC.GetAllocatedBytesForCurrentThread();
            using var log = Open(test.Disk, test.Config, isClean: false);
            var allocated = GC.GetAllocatedBytesForCurrentThread() - before;
            var read = log.Read(aborts, 1, committedOnly: true);
            read.Slice!.Dispose();
            Assert.Equal(aborts, Assert.Single(read.AbortedTransactions!).FirstOffset);
            return allocated;
        }
    }

    private static (TestLog Test, CountingDisk Disk, PartitionLog Log) ManySegments(LogConfig config)
    {
        var test = new TestLog(config);
        for (var i = 0; i < Segments; i++)
        {
            test.Append(TestBatch.Keyed([("key", "value")]));
            test.Log.Roll(test.NowMs);
        }

        test.Log.Close();
        var disk = new CountingDisk(test.Disk);
        return (test, disk, Open(new BoundedDisk(disk, OpenFilesMax), config, isClean: true));
    }

    private static PartitionLog Open(IDisk disk, LogConfig config, bool isClean) =>
        PartitionLog.Open(
            disk,
            TestLog.Directory,
            new TopicPartition("t", 0),
            config,
            new LogOpenOptions { WasCleanlyClosed = isClean, WallClockMs = TestBatch.StartMs }
        );

    private sealed class CountingDisk(IDisk disk) : DiskDecorator(disk)
    {
        private int _openCount;

        public int OpenCountMax { get; private set; }

        public int ReadCount { get; private set; }

        public long BytesRead { get; private set; }

        public override IDiskFile Open(string path, DiskOpen mode)
        {
            var file = base.Open(path, mode);
            OpenCountMax = Math.Max(OpenCountMax, ++_openCount);
            return file;
        }

        protected override int Read(string path, IDiskFile file, long offset, Span<byte> destination)
        {
            var read = file.Read(offset, destination);
            (ReadCount, BytesRead) = (ReadCount + 1, BytesRead + read);
            return read;
        }

        protected override void Close(IDiskFile file)
        {
            _openCount--;
            file.Dispose();
        }
    }
}
