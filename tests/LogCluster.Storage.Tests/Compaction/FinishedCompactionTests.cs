using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Compaction;

public sealed class FinishedCompactionTests
{
    private readonly TestLog _test = new();

    [Fact]
    public void Open_records_stay_at_their_offsets_and_the_remainders_are_joined()
    {
        for (var i = 0; i < 100; i++)
            _test.Append(records: 3);
        _test.Log.Roll(_test.NowMs);
        var compaction = new FinishedCompaction(_test.Log, _ => Assert.Fail());
        Assert.True(Run(compaction, [1, 150, 299]) > 0);
        _test.Reopen();
        Assert.Equal([1, 150, 299], Offsets());
        Assert.Equal((300, 2), (_test.Log.LogEndOffset, _test.Log.SegmentCount));
    }

    [Fact]
    public void A_segment_is_not_read_again_until_more_of_it_is_finished()
    {
        for (var i = 0; i < 100; i++)
            _test.Append(records: 3);
        var compaction = new FinishedCompaction(_test.Log, _ => Assert.Fail());
        long[] open = [.. Enumerable.Range(0, 300).Where(offset => offset % 10 != 5).Select(offset => (long)offset)];
        Assert.True(Run(compaction, open) > 0);
        Assert.Equal(0, Run(compaction, open));
        Assert.Equal(300, Offsets().Count);
    }

    [Fact]
    public void Records_that_the_queue_has_not_seen_stay()
    {
        for (var i = 0; i < 100; i++)
            _test.Append(records: 3);
        Run(new(_test.Log, _ => Assert.Fail()), [0], knownEndOffset: 200);
        Assert.Equal(Enumerable.Range(200, 100).Select(offset => (long)offset), Offsets()[^100..]);
        Assert.DoesNotContain(100, Offsets());
    }

    [Fact]
    public void Each_leader_epoch_keeps_its_first_batch()
    {
        for (var i = 0; i < 100; i++)
            _test.Log.AppendAsLeader(TestBatch.Of(), new(i / 7), AppendOrigin.Client, _test.NowMs);
        Run(new(_test.Log, _ => Assert.Fail()), [0]);
        Assert.Equal(
            _test.Log.LeaderEpochs.Entries.Select(epoch => (epoch.Epoch, epoch.StartOffset)),
            _test.ReadAll().DistinctBy(batch => batch.LeaderEpoch).Select(batch => (batch.LeaderEpoch, batch.BaseOffset))
        );
    }

    [Fact]
    public void A_transaction_stays_aborted_when_only_the_segment_of_its_marker_is_rewritten()
    {
        _test.Append(TestBatch.Of(producerId: 7, producerEpoch: 0, sequence: 0, transactional: true));
        _test.Append(value: new string('x', 300));
        _test.Log.Roll(_test.NowMs);
        _test.Append(TestBatch.Marker(commit: false, producerId: 7, producerEpoch: 0), AppendOrigin.Coordinator);
        _test.Append(value: new string('x', 300));
        _test.Log.Roll(_test.NowMs);
        _test.Log.OnHighWatermarkAdvanced(4);
        // The first segment is not small then, so it stays as it is.
        Knob.With(
            (name, _, real) => name == nameof(FinishedCompaction.SmallSegmentBytes) ? 1 : real,
            () => Run(new(_test.Log, _ => Assert.Fail()), [1])
        );
        Assert.Equal([0, 1, 2], Offsets());
        var read = _test.Log.Read(0, 4_000, committedOnly: true);
        read.Slice!.Dispose();
        Assert.Equal(7, Assert.Single(read.AbortedTransactions!).ProducerId);
    }

    private int Run(FinishedCompaction compaction, long[] open, long knownEndOffset = long.MaxValue) =>
        compaction
            .Run(new AllBut(open, knownEndOffset), new(_test.Log.LogEndOffset, _test.NowMs, _test.NowMs, () => false, () => long.MaxValue))
            .Sum();

    private List<long> Offsets()
    {
        var offsets = new List<long>();
        using var cursor = new LogCursor(_test.Log, 0, bytesMax: 4_000);
        while (cursor.MoveNext())
        {
            using var records = new RecordReader(cursor.View);
            while (records.MoveNext())
                offsets.Add(records.Current.Offset);
        }

        return offsets;
    }

    private sealed class AllBut(long[] open, long knownEndOffset) : IFinishedRecords
    {
        public long StartOffset => open[0];

        public long EndOffsetIn(PartitionLog log) => knownEndOffset;

        public bool Contains(in RecordView record) => !open.Contains(record.Offset);

        public long ProgressWithin(long firstOffset, long endOffset) =>
            endOffset - firstOffset - open.Count(offset => offset >= firstOffset && offset < endOffset);
    }
}
