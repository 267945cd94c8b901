using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>The producer state that a log rebuilds from its files is the one that it had in memory.</summary>
public sealed class ProducerRecoveryTests
{
    private readonly TestLog _test = new(CompactedLog.Config with { ProducerIdExpirationMs = 1000 });

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_transaction_that_compaction_has_removed_is_not_open_after_a_crash(bool commits)
    {
        _test.Append(TestBatch.Keyed([("k", "first")], _test.NowMs, 1, 0, 0, transactional: true));
        _test.Append(TestBatch.Keyed([("stays", new string('v', 500))], _test.NowMs));
        _test.Log.Roll(_test.NowMs);
        _test.Append(TestBatch.Marker(commits, 1, 0), AppendOrigin.Coordinator);
        _test.Append(TestBatch.Keyed([("stays too", new string('v', 500))], _test.NowMs));
        for (var round = 0; round < 3; round++)
        {
            _test.NowMs += 1000;
            _test.Log.RemoveExpiredProducers(_test.NowMs);
            _test.Append(TestBatch.Keyed([("k", "later")], _test.NowMs));
            _test.Log.Roll(_test.NowMs);
            _test.Log.Flush(_test.NowMs);
            _test.Log.OnHighWatermarkAdvanced(_test.Log.LogEndOffset);
            var range = CompactionRange.Find(_test.Log, _test.Log.LogEndOffset, _test.NowMs)!.Value;
            Assert.True(new LogCompaction(_test.Log, range, (1, 2), 1 << 20, _test.NowMs).Run().Sum() > 0);
        }

        Assert.DoesNotContain(_test.ReadAll(), batch => batch.HasProducerId);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 4);
        Assert.Equal(LogView.NoOffset, _test.Log.View.FirstUnstableOffset);
    }

    [Theory]
    [InlineData(5, true)]
    [InlineData(5, false)]
    [InlineData(10, true)]
    [InlineData(10, false)]
    public void A_transaction_whose_first_records_were_deleted_stays_open(long logStartOffset, bool crashes)
    {
        _test.Append(TestBatch.Of(10, "aborted", _test.NowMs, 1, 0, 0, transactional: true));
        _test.Log.AdvanceLogStartOffset(logStartOffset);
        _test.Append();
        if (crashes)
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        else
            _test.Log.TruncateTo(10, _test.NowMs);
        Assert.Equal(0, _test.Log.FindProducer(1)?.TransactionFirstOffset);

        var marker = _test.Append(TestBatch.Marker(commit: false, 1, 0), AppendOrigin.Coordinator).BaseOffset;
        var read = _test.Log.Read(logStartOffset, 1000, committedOnly: true);
        read.Slice!.Dispose();
        Assert.Equal([new AbortedTransaction(1, 0, marker, marker + 1)], read.AbortedTransactions);
    }

    [Fact]
    public void A_producer_whose_records_were_all_deleted_is_known_after_a_crash()
    {
        _test.Append(TestBatch.Of(3, "value", _test.NowMs, 1, 0, 0));
        _test.Log.AdvanceLogStartOffset(3);
        Assert.Equal(1, _test.Log.DeleteOldSegments(3, _test.NowMs));
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.True(_test.Append(TestBatch.Of(3, "value", _test.NowMs, 1, 0, 0)).IsDuplicate);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_start_leaves_a_snapshot_at_the_start_of_each_segment(bool crashes)
    {
        for (var sequence = 0; sequence < 4; sequence++)
        {
            _test.Append(TestBatch.Of(1, "value", _test.NowMs, 1, 0, sequence));
            _test.Log.Roll(_test.NowMs);
        }

        var before = Snapshots();
        Assert.Equal(4, before.Count);
        if (crashes)
        {
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        }
        else
        {
            _test.Disk.DeleteFile(new SegmentFile(TestLog.Directory, 2, SegmentFile.Snapshot).Path);
            _test.Reopen();
        }

        Assert.Equal(before, Snapshots());
    }

    private List<string> Snapshots() =>
    [
        .. _test.Files.Where(name => name.EndsWith(SegmentFile.Snapshot, StringComparison.Ordinal)).Select(name =>
            $"{name} {Convert.ToHexString(_test.Disk.ReadAllBytes($"{TestLog.Directory}/{name}"))}"),
    ];
}
