using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Journals;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

/// <summary>The journal on the real disk. Other file systems than ext4 and XFS run the same steps without direct writes.</summary>
public sealed class DirectJournalTests : IDisposable
{
    private static readonly LogConfig Config = new() { FlushesInGroups = true };

    private readonly string _root = Directory.CreateTempSubdirectory("logcluster-journal-").FullName;
    private readonly FaultyDisk _disk = new();
    private readonly LogDirectory _directory;
    private readonly PartitionLog _log;
    private readonly bool _isDirect;

    public DirectJournalTests()
    {
        _directory = Open();
        _isDirect = Journal.EnableDirectWrites() is not null;
        _log = _directory.GetOrCreate(new TopicPartition("t", 0), new Uuid(1), Config, TestBatch.StartMs);
        _directory.MaintainJournal();
        // The first frames create the file, and write its zeros.
        for (var i = 0; i < 100; i++)
            Commit();
    }

    private LogJournal Journal => _directory.Journal;

    [Fact]
    public void Most_commits_do_not_block_and_all_are_replayed()
    {
        var before = _disk.StartedCount;
        for (var i = 0; i < 500; i++)
            Commit(valueBytes: 1 + (i * 17));
        Assert.InRange(_disk.StartedCount - before, _isDirect ? 450 : 0, 500);

        Assert.Equal(600, CountReplayed());
    }

    [Fact]
    public void A_blocking_sync_finishes_the_write_in_flight_first()
    {
        for (var i = 0; i < 100; i++)
        {
            Append();
            Journal.TrySyncDirectly();
            Append();
            Assert.True(Journal.TrySync());
            Assert.Equal(_log.LogEndOffset, _log.Journal.AcknowledgeableOffset);
        }

        Assert.Equal(300, CountReplayed());
    }

    [Fact]
    public void A_started_write_acknowledges_nothing_and_counts_as_a_stall_until_it_is_finished()
    {
        var limit = TimeSpan.FromSeconds(1);
        Append();
        Assert.Equal(_isDirect, Journal.TrySyncDirectly());
        _directory.IsStalled(limit, limit);

        Assert.Equal((100, _isDirect), (_log.Journal.AcknowledgeableOffset, _directory.IsStalled(limit, limit)));
        Assert.True(Journal.TrySync());
        Assert.Equal((101, false), (_log.Journal.AcknowledgeableOffset, _directory.IsStalled(limit, limit)));
    }

    [Fact]
    public void A_write_that_finds_no_space_is_repeated_with_a_flush()
    {
        _disk.Error = DiskFull.Code;
        Commit();

        Assert.False(_directory.IsOffline);
        Assert.Equal(101, CountReplayed());
    }

    [Fact]
    public void A_device_error_takes_the_log_directory_offline()
    {
        const int InputOutputError = 5;
        _disk.Error = InputOutputError;

        Assert.Throws<IOException>(() => Commit());
        Assert.Equal((true, 100), (_directory.IsOffline, _log.Journal.AcknowledgeableOffset));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(40)]
    public void Logs_with_large_batches_are_flushed_concurrently(int logCount)
    {
        var logs = AppendLargeBatches(logCount);
        Assert.True(Journal.Bypass.TryFlush(TimeProvider.System));

        Assert.All(logs, log => Assert.Equal(1, log.Journal.AcknowledgeableOffset));
        Assert.InRange(_disk.ConcurrentCount, Math.Min(logCount, 8), logCount);
    }

    [Theory]
    [InlineData(DiskFull.Code, false)]
    [InlineData(5, true)]
    public void A_failed_concurrent_flush_acknowledges_nothing_of_its_log(int error, bool isDeviceError)
    {
        var logs = AppendLargeBatches(3);
        _disk.ConcurrentError = error;
        Journal.Bypass.TryFlush(TimeProvider.System);

        Assert.Equal((true, 0), (logs[0].IsFailed, logs[0].Journal.AcknowledgeableOffset));
        Assert.Equal(isDeviceError, _directory.IsOffline);
        Assert.True(isDeviceError || logs[1].Journal.AcknowledgeableOffset == 1);
    }

    public void Dispose()
    {
        _directory.Dispose();
        Directory.Delete(_root, recursive: true);
    }

    private LogDirectory Open() => LogDirectory.Open(new BoundedDisk(_disk, openFilesMax: 16), _root, new() { Config = Config });

    private List<PartitionLog> AppendLargeBatches(int logCount)
    {
        var logs = Enumerable.Range(0, logCount).Select(i => _directory.GetOrCreate(new("large", i), new Uuid(2), Config, 0)).ToList();
        _directory.MaintainJournal();
        foreach (var log in logs)
            Assert.True(log.AppendAsLeader(TestBatch.Of(1, new('x', 800_000)), TestLog.Epoch, AppendOrigin.Client, 0).Succeeded);
        return logs;
    }

    private void Append(int valueBytes = 10) =>
        Assert.True(_log.AppendAsLeader(TestBatch.Of(1, new('x', valueBytes)), TestLog.Epoch, AppendOrigin.Client, 0).Succeeded);

    /// <summary>Appends a batch, and drives the journal as its loops do.</summary>
    private void Commit(int valueBytes = 10)
    {
        Append(valueBytes);
        while (_log.Journal.AcknowledgeableOffset < _log.LogEndOffset)
            Assert.True(Journal.TrySyncDirectly() || Journal.TrySync());
    }

    /// <summary>Empties the segment, as a power failure may, and returns the number of records that the journal restores.</summary>
    private long CountReplayed()
    {
        _directory.Dispose();
        File.WriteAllBytes(Path.Combine(_log.Directory, "00000000000000000000.log"), []);
        using var reopened = Open();
        Assert.Empty(reopened.JournalReport.DamagedFiles);
        return reopened.Find(_log.Partition)!.LogEndOffset;
    }

    private sealed class FaultyDisk() : ForwardingDisk(new PosixDisk())
    {
        public int StartedCount { get; set; }

        /// <summary>The error number with which the next durable write of the journal fails.</summary>
        public int? Error { get; set; }

        public int ConcurrentCount { get; private set; }

        /// <summary>The error number with which the first file of a concurrent flush fails.</summary>
        public int? ConcurrentError { get; set; }

        public override IReadOnlyList<IOException?> FlushConcurrently(IReadOnlyList<IDiskFile> files)
        {
            ConcurrentCount += files.Count;
            var faults = base.FlushConcurrently(files);
            return ConcurrentError is { } error ? [new("injected", error), .. faults.Skip(1)] : faults;
        }

        public override IDiskFile Open(string path, DiskOpen mode) => new FaultyFile(this, base.Open(path, mode));

        private sealed class FaultyFile(FaultyDisk disk, IDiskFile file) : ForwardingFile(file)
        {
            public override bool TryStartWrite(DirectWriter writer, long offset, ReadOnlySpan<byte> blocks)
            {
                var hasStarted = base.TryStartWrite(writer, offset, disk.Error is null ? blocks : new byte[blocks.Length]);
                disk.StartedCount += hasStarted ? 1 : 0;
                return hasStarted;
            }

            public override void FinishWrite(DirectWriter writer)
            {
                base.FinishWrite(writer);
                Fail();
            }

            public override void Flush()
            {
                if (disk.Error != DiskFull.Code)
                    Fail();
                base.Flush();
            }

            private void Fail()
            {
                if (disk.Error is not { } error)
                    return;
                disk.Error = null;
                throw new IOException("injected", error);
            }
        }
    }
}
