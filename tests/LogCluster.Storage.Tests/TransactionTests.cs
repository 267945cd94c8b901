using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>Open and aborted transactions in one log (KIP-98).</summary>
public sealed class TransactionTests
{
    private readonly TestLog _test = new(LogConfig.Default with { IndexIntervalBytes = 100 });

    private long Data(long producerId, int sequence, short epoch = 0) =>
        _test.Append(TestBatch.Of(1, $"p{producerId}", _test.NowMs, producerId, epoch, sequence, transactional: true)).BaseOffset;

    private AppendResult End(long producerId, bool commit, short epoch = 0, int coordinatorEpoch = 0) =>
        _test.Append(TestBatch.Marker(commit, producerId, epoch, coordinatorEpoch, _test.NowMs), AppendOrigin.Coordinator);

    [Fact]
    public void An_open_transaction_holds_back_the_last_stable_offset()
    {
        _test.Append(2);
        Data(1, 0);
        _test.Append();
        Assert.Equal(2, _test.Log.LastStableOffset(highWatermark: 4));
        Assert.Equal(1, _test.Log.LastStableOffset(highWatermark: 1));
        End(1, commit: true);
        Assert.Equal(2, _test.Log.LastStableOffset(highWatermark: 5));
        _test.Log.OnHighWatermarkAdvanced(4);
        Assert.Equal(2, _test.Log.LastStableOffset(highWatermark: 5));
        _test.Log.OnHighWatermarkAdvanced(5);
        Assert.Equal(5, _test.Log.LastStableOffset(highWatermark: 5));
    }

    [Fact]
    public void A_read_lists_the_aborted_transactions_in_its_range()
    {
        Data(1, 0);
        Data(2, 0);
        Data(1, 1);
        End(1, commit: false);
        End(2, commit: true);
        Data(2, 1);
        End(2, commit: false);
        _test.Log.OnHighWatermarkAdvanced(7);
        AbortedTransaction first = new(1, 0, 3, 1);
        AbortedTransaction second = new(2, 5, 6, 7);
        Assert.Equal([first, second], Aborted(0, 7));
        Assert.Equal([first], Aborted(0, 5));
        Assert.Equal([second], Aborted(4, 7));
        Assert.Equal([first], Aborted(3, 4));
        _test.Log.Roll(_test.NowMs);
        Data(1, 2);
        End(1, commit: false);
        Assert.Equal([new AbortedTransaction(1, 7, 8, 9)], Aborted(7, 9));
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Equal([first, second], Aborted(0, 7));
        Assert.Equal([new AbortedTransaction(1, 7, 8, 9)], Aborted(7, 9));
    }

    [Fact]
    public void A_transaction_stays_aborted_when_an_old_segment_loses_its_marker()
    {
        var test = WithLostMarker();
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        AssertStillAborted(test);
    }

    [Fact]
    public void A_transaction_stays_aborted_wherever_the_rebuild_of_its_index_crashes()
    {
        for (var change = 1; ; change++)
        {
            var test = WithLostMarker();
            test.Disk.Crash(SimulatedDiskCrash.ProcessKill);
            test.Disk.Faults.CrashIn = change;
            if (Xunit.Record.Exception(() => test.Open(clean: false, test.Log.RecoveryPoint)) is null)
                return;
            test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
            AssertStillAborted(test);
        }
    }

    [Theory]
    [InlineData(RecordBatchLayout.HeaderSizeBytes + 2, 0x55)]
    [InlineData(RecordBatchLayout.AttributesAt + 1, 0x10)] // Looks like data of the transaction.
    [InlineData(RecordBatchLayout.AttributesAt + 1, 0x00)] // Looks like data outside it.
    public void A_transaction_stays_aborted_when_the_rebuild_of_its_index_meets_a_marker_with_a_wrong_checksum(int at, byte value)
    {
        var test = WithLostMarker((file, markerAt) => file.Write(markerAt + at, [value]));
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        AssertStillAborted(test);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_transaction_without_its_marker_and_index_is_not_served_as_committed(bool isTruncated)
    {
        var test = isTruncated ? WithLostMarker() : WithLostMarker((file, markerAt) => file.Write(markerAt + 70, [0x55]));
        test.Disk.DeleteFile(Path.ChangeExtension(test.Log.View.FileOf(0), ".txnindex"));
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        for (var start = 0; start < 3; start++)
        {
            Assert.Equal(new UnknownOutcomes(0, 1), test.Log.UnknownOutcomes);
            Assert.Equal(ErrorCode.CorruptMessage, test.Log.ReadChecked(0, 1, committedOnly: true).Error);
            test.Log.ReadChecked(0, 1).Slice!.Dispose();
            test.Log.ReadChecked(2, 1, committedOnly: true).Slice!.Dispose();
            test.Reopen();
        }
    }

    private static TestLog WithLostMarker() => WithLostMarker((file, markerAt) => file.SetLength(markerAt + 10));

    private static TestLog WithLostMarker(Action<IDiskFile, long> damage)
    {
        var test = new TestLog();
        test.Append(TestBatch.Of(producerId: 7, producerEpoch: 0, sequence: 0, transactional: true));
        var markerAt = test.Log.SizeBytes;
        test.Append(TestBatch.Marker(commit: false, 7, 0), AppendOrigin.Coordinator);
        for (var segment = 0; segment < 2; segment++)
        {
            test.Log.Roll(test.NowMs);
            test.Append();
        }

        test.Log.Flush();
        var first = test.Log.View.FileOf(0);
        using (var file = test.Disk.Open(first, DiskOpen.Existing))
            damage(file, markerAt);
        test.Disk.DeleteFile(Path.ChangeExtension(first, ".index"));
        return test;
    }

    private static void AssertStillAborted(TestLog test)
    {
        var read = test.Log.Read(0, 1, committedOnly: true);
        read.Slice!.Dispose();
        Assert.Equal(7, Assert.Single(read.AbortedTransactions!).ProducerId);
        Assert.Equal(4, test.Log.LastStableOffset(test.Log.LogEndOffset));
    }

    private IReadOnlyList<AbortedTransaction> Aborted(long from, long upTo)
    {
        var read = _test.Log.Read(from, 1 << 20, upTo, committedOnly: true);
        read.Slice?.Dispose();
        return read.AbortedTransactions!;
    }

    [Fact]
    public void A_marker_with_an_older_epoch_is_refused()
    {
        Data(1, 0, epoch: 4);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, End(1, commit: true, epoch: 3).Error);
        Assert.True(End(1, commit: true, epoch: 4, coordinatorEpoch: 2).Succeeded);
        Assert.Equal(ErrorCode.TransactionCoordinatorFenced, End(1, commit: true, epoch: 4, coordinatorEpoch: 1).Error);
        Assert.Equal(2, _test.Log.FindProducer(1)!.CoordinatorEpoch);
    }

    [Fact]
    public void A_marker_with_a_new_epoch_restarts_the_sequences()
    {
        Data(1, 0);
        Data(1, 1);
        End(1, commit: true, epoch: 1);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, _test.Append(TestBatch.Of(1, "v", _test.NowMs, 1, 0, 2, transactional: true)).Error);
        Assert.Equal(
            ErrorCode.OutOfOrderSequenceNumber,
            _test.Append(TestBatch.Of(1, "v", _test.NowMs, 1, 1, 2, transactional: true)).Error
        );
        Assert.Equal(3, Data(1, 0, epoch: 1));
    }

    [Fact]
    public void A_non_transactional_batch_within_a_transaction_is_refused()
    {
        Data(1, 0);
        Assert.Equal(ErrorCode.InvalidTxnState, _test.Append(TestBatch.Of(1, "v", _test.NowMs, 1, 0, 1)).Error);
        Assert.Equal(1, Data(1, 1));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Indexes_that_are_lost_with_their_checksums_are_rebuilt_once(bool crashes)
    {
        for (var producer = 1; producer <= 3; producer++)
        {
            Data(producer, 0);
            _test.Log.Roll(_test.NowMs);
            End(producer, commit: false);
        }

        var expected = Aborted(0, 6);
        _test.Reopen();
        DeleteTransactionFiles(_test);
        if (crashes)
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        else
            _test.Reopen();
        Assert.Equal(expected, Aborted(0, 6));
        _test.Reopen();
        Assert.Equal(0, _test.Log.RecoveryReport.IndexesRebuilt);
        Assert.Contains(TransactionIndexChecksums.FileName, _test.Files);
    }

    [Fact]
    public void A_damaged_marker_without_an_index_and_checksums_has_an_unknown_outcome()
    {
        Data(1, 0);
        var markerAt = _test.Log.SizeBytes;
        End(1, commit: false);
        _test.Log.Roll(_test.NowMs);
        _test.Reopen();
        _test.Disk.CorruptByte(_test.Log.View.FileOf(0), (int)markerAt + 70, 4);
        DeleteTransactionFiles(_test);
        _test.Reopen();
        Assert.Equal(new UnknownOutcomes(0, 1), _test.Log.UnknownOutcomes);
    }

    [Fact]
    public void Startup_verifies_only_the_tail_of_a_large_log_and_the_scrubber_restores_the_rest()
    {
        Data(1, 0);
        End(1, commit: true);
        Data(1, 1);
        Data(2, 0);
        _test.Log.Roll(_test.NowMs);
        End(1, commit: false);
        End(2, commit: false);
        var expected = Aborted(0, 6);
        while (_test.Log.SizeBytes < 18 << 20)
            Assert.True(_test.Append(TestBatch.Of(value: new('x', 500_000))).Succeeded);
        _test.Log.Roll(_test.NowMs);
        _test.Reopen();
        DeleteTransactionFiles(_test);
        _test.Reopen();
        Assert.Equal(0, _test.Log.RecoveryReport.IndexesRebuilt);

        List<long> reindexed = [];
        for (var pass = 0; pass < 2; pass++)
        {
            Assert.Equal(_test.Log.SizeBytes, LogScrub.Run(_test.Log, _ => Assert.Fail("No batch is damaged."), reindexed.Add).Sum());
            Assert.Equal(expected, Aborted(0, 6));
            _test.Reopen();
        }

        Assert.Equal([4], reindexed);
    }

    private static void DeleteTransactionFiles(TestLog test)
    {
        foreach (var name in test.Files.Where(name => name.Contains("txnindex", StringComparison.Ordinal)).ToList())
            test.Disk.DeleteFile(Path.Combine(TestLog.Directory, name));
    }

    [Fact]
    public void An_open_transaction_is_known_after_a_clean_stop()
    {
        Data(1, 0);
        _test.Reopen();
        Assert.Equal(0, _test.Log.View.FirstUnstableOffset);
        End(1, commit: false);
        _test.Log.OnHighWatermarkAdvanced(2);
        Assert.Equal(LogView.NoOffset, _test.Log.View.FirstUnstableOffset);
        Assert.Equal([new AbortedTransaction(1, 0, 1, 2)], Aborted(0, 2));
    }

    [Fact]
    public void A_truncated_marker_reopens_its_transaction()
    {
        Data(1, 0);
        End(1, commit: false);
        _test.Log.OnHighWatermarkAdvanced(2);
        _test.Log.TruncateTo(1, _test.NowMs);
        Assert.Equal(0, _test.Log.View.FirstUnstableOffset);
        Assert.Empty(Aborted(0, 1));
        Assert.DoesNotContain(_test.Files, name => name.EndsWith(".txnindex", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_log_goes_on_after_the_disk_had_room_for_a_marker_but_not_for_its_index(bool crashes)
    {
        Data(1, 0);
        _test.Disk.Faults.Full = path => path.EndsWith(SegmentFile.TransactionIndex, StringComparison.Ordinal);
        Assert.True(End(1, commit: false).Succeeded);
        _test.Log.Flush();
        Assert.Equal([new AbortedTransaction(1, 0, 1, 2)], Aborted(0, 2));

        _test.Disk.Faults.Full = null;
        Assert.True(_test.Append().Succeeded);
        if (crashes)
            _test.CrashAndReopen(SimulatedDiskCrash.PowerLoss);
        else
            _test.Reopen();
        Assert.Equal([new AbortedTransaction(1, 0, 1, 2)], Aborted(0, 2));
    }

    [Theory]
    [InlineData("missing", true)]
    [InlineData("missing", false)]
    [InlineData("without its last entry", true)]
    [InlineData("with another producer", true)]
    [InlineData("with another producer", false)]
    public void A_transaction_index_that_a_disk_lost_or_changed_is_rebuilt(string damage, bool isSealed)
    {
        Data(1, 0);
        End(1, commit: false);
        Data(2, 0);
        End(2, commit: false);
        if (isSealed)
            _test.Log.Roll(_test.NowMs);
        _test.Reopen();
        Assert.Equal(0, _test.Log.RecoveryReport.IndexesRebuilt);

        var index = new SegmentFile(TestLog.Directory, 0, SegmentFile.TransactionIndex).Path;
        if (damage == "missing")
            _test.Disk.DeleteFile(index);
        else if (damage == "with another producer")
            _test.Disk.CorruptByte(index, 9, 4);
        else
            _test.Disk.ReplaceFile(index, _test.Disk.ReadAllBytes(index).AsSpan(0, AbortedTransaction.EntryBytes));
        _test.Reopen();
        Assert.Equal([new AbortedTransaction(1, 0, 1, 2), new AbortedTransaction(2, 2, 3, 4)], Aborted(0, 4));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_transaction_stays_open_when_retention_deletes_its_first_records(bool crashes)
    {
        Data(1, 0);
        _test.Log.Roll(_test.NowMs);
        _test.NowMs += LogConfig.Default.RetentionMs + 1;
        Data(1, 1);
        _test.Append();
        Assert.Equal(1, _test.Log.Retention.DeleteOldSegments(3, _test.NowMs));
        if (crashes)
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Equal((1, 1), (_test.Log.LogStartOffset, _test.Log.LastStableOffset(highWatermark: 3)));

        End(1, commit: false);
        _test.Log.OnHighWatermarkAdvanced(4);
        Assert.Equal(4, _test.Log.LastStableOffset(highWatermark: 4));
        Assert.Equal([new AbortedTransaction(1, 0, 3, 4)], Aborted(1, 4));
    }
}
