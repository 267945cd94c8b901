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
            Assert.True(Compact(_test) > 0);
        }

        Assert.DoesNotContain(_test.ReadAll(), batch => batch.HasProducerId);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 4);
        Assert.Equal(LogView.NoOffset, _test.Log.View.FirstUnstableOffset);
    }

    [Fact]
    public void Compaction_keeps_nothing_for_an_expired_producer_that_the_log_still_knows()
    {
        _test.Append(TestBatch.Keyed([("k", "first")], _test.NowMs, 1, 0, 0));
        _test.NowMs += 1000;
        _test.Append(TestBatch.Keyed([("k", "later")], _test.NowMs));
        Compact(_test);
        Assert.DoesNotContain(_test.ReadAll(), batch => batch.HasProducerId);
        Assert.NotNull(_test.Log.FindProducer(1));
    }

    /// <summary>Producers come and go, so that compaction removes whole transactions. Any older recovery point is valid.</summary>
    [Fact]
    public void Open_transactions_are_the_same_after_a_crash_at_any_moment()
    {
        for (var seed = 0; seed < 40; seed++)
        {
            var (random, test, nextId) = (new Random(seed), new TestLog(_test.Config, new SimulatedDisk(seed)), 0);
            TestProducer[] producers = [NewProducer(), NewProducer()];
            for (var step = 0; step < 200; step++)
            {
                var index = random.Next(producers.Length);
                var batch = producers[index].Next(random, test.NowMs += 200);
                Assert.True(test.Append(batch, producers[index].OriginOf(batch)).Succeeded);
                if (producers[index].OriginOf(batch) == AppendOrigin.Coordinator)
                    producers[index] = NewProducer();
                test.Append(TestBatch.Keyed([($"stays {step}", "v")], test.NowMs));
                test.Log.RemoveExpiredProducers(test.NowMs);
                if (random.Next(5) == 0)
                    Compact(test);
                if (random.Next(20) != 0)
                    continue;
                var open = OpenTransactions(test.Log);
                test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, random.NextInt64(test.Log.RecoveryPoint + 1));
                Assert.Equal(open, OpenTransactions(test.Log));
            }

            TestProducer NewProducer() => new(nextId++, transactional: true, keyCount: 3);
        }
    }

    private static List<(long ProducerId, long? FirstOffset)> OpenTransactions(PartitionLog log) =>
        [
            .. log.GetProducers()
                .Where(state => state.TransactionFirstOffset is not null)
                .Select(state => (state.ProducerId, state.TransactionFirstOffset)),
        ];

    /// <summary>Returns the number of bytes that compaction read.</summary>
    private static int Compact(TestLog test)
    {
        test.Log.Roll(test.NowMs);
        test.Log.Flush();
        test.Log.OnHighWatermarkAdvanced(test.Log.LogEndOffset);
        return CompactionRange.Find(test.Log, test.Log.LogEndOffset, test.NowMs) is { } range
            ? new LogCompaction(test.Log, range, (1, 2), 1 << 20, test.NowMs).Run().Sum()
            : 0;
    }

    [Theory]
    [InlineData(5, true)]
    [InlineData(5, false)]
    [InlineData(10, true)]
    [InlineData(10, false)]
    public void A_transaction_whose_first_records_were_deleted_stays_open(long logStartOffset, bool crashes)
    {
        _test.Append(TestBatch.Of(10, "aborted", _test.NowMs, 1, 0, 0, transactional: true));
        _test.Log.Retention.AdvanceLogStartOffset(logStartOffset);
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
        _test.Log.Retention.AdvanceLogStartOffset(3);
        Assert.Equal(1, _test.Log.Retention.DeleteOldSegments(3, _test.NowMs));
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
            _test.Disk.CorruptByte(new SegmentFile(TestLog.Directory, 2, SegmentFile.Snapshot).Path, offset: 18);
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 3);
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
            .. _test
                .Files.Where(name => name.EndsWith(SegmentFile.Snapshot, StringComparison.Ordinal))
                .Select(name => $"{name} {Convert.ToHexString(_test.Disk.ReadAllBytes($"{TestLog.Directory}/{name}"))}"),
        ];
}
