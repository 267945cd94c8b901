using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>Batches that a disk changes long after they were written: they are not served, found in time, and replaced.</summary>
public sealed class OldDamageTests
{
    private const int Count = 60;

    private readonly TestLog _test = new();
    private readonly byte[] _original;

    public OldDamageTests()
    {
        for (var i = 0; i < Count; i++)
            _test.Append();
        _test.Reopen();
        _original = _test.Disk.ReadAllBytes(SecondSegment);
    }

    public static TheoryData<int> DamagedBytes =>
        [RecordBatchLayout.HeaderSizeBytes + 3, 7, 6, RecordBatchLayout.LeaderEpochAt + 3, RecordBatchLayout.BatchLengthAt + 3];

    private string SecondSegment =>
        $"{TestLog.Directory}/{_test.Files.Where(name => SegmentFile.TryParse(name, SegmentFile.Log, out _)).ElementAt(1)}";

    private long SecondBase => long.Parse(Path.GetFileNameWithoutExtension(SecondSegment), null);

    private int BatchBytes
    {
        get
        {
            Assert.Equal(BatchReadStatus.Complete, RecordBatchView.TryRead(_original, out var first));
            return first.SizeBytes;
        }
    }

    /// <summary>Changes one bit of the fourth batch of the second segment; returns its offset.</summary>
    private long Damage(int damagedByte, byte mask = 2)
    {
        _test.Disk.CorruptByte(SecondSegment, (3 * BatchBytes) + damagedByte, mask);
        return SecondBase + 3;
    }

    private List<long> ReadAllSound()
    {
        var offsets = new List<long>();
        for (var offset = 0L; offset < Count; )
        {
            var read = _test.Log.ReadChecked(offset, 300);
            using var slice = read.Slice;
            if (slice is null)
            {
                Assert.Equal(ErrorCode.CorruptMessage, read.Error);
                offset++;
                continue;
            }

            var bytes = new byte[slice.Length];
            slice.CopyTo(0, bytes);
            foreach (var batch in new RecordBatchEnumerator(bytes))
            {
                Assert.True(batch.IsCrcValid());
                Assert.Equal((offset, TestLog.Epoch), (batch.BaseOffset, batch.Header.LeaderEpoch));
                offsets.Add(offset++);
            }
        }

        return offsets;
    }

    [Theory]
    [MemberData(nameof(DamagedBytes))]
    public void A_batch_that_the_disk_has_changed_is_not_served(int damagedByte)
    {
        var damaged = Damage(damagedByte);
        var served = ReadAllSound();
        Assert.DoesNotContain(damaged, served);
        // Behind a wrong length, reads begin at the next index entry.
        Assert.InRange(served.Count, Count - 3, Count - 1);
    }

    [Theory]
    [MemberData(nameof(DamagedBytes))]
    public void A_scrub_finds_it_and_a_repair_replaces_it(int damagedByte)
    {
        Assert.Equal(Count, ReadAllSound().Count);
        var damaged = Damage(damagedByte);
        Assert.Equal([damaged], Scrub());
        // Batches that were checked before are not trusted any more.
        Assert.DoesNotContain(damaged, ReadAllSound());

        using (var repair = SegmentRepair.Begin(_test.Log, damaged, _test.NowMs)!)
        {
            Assert.Equal(SecondBase, repair.NextOffset);
            Assert.True(repair.TryAppend(_original.AsSpan(0, 2 * BatchBytes)));
            Assert.True(repair.TryAppend(_original.AsSpan(2 * BatchBytes)));
            Assert.Equal(repair.EndOffset, repair.NextOffset);
            Assert.True(repair.TryFinish());
        }

        Assert.Empty(Scrub());
        Assert.Equal(Count, ReadAllSound().Count);
        Assert.Equal(_original, _test.Disk.ReadAllBytes(SecondSegment));
        _test.CrashAndReopen(SimulatedDiskCrash.PowerLoss);
        Assert.Equal(Count, ReadAllSound().Count);
    }

    [Fact]
    public void A_repair_refuses_records_that_do_not_continue_the_log()
    {
        using var repair = SegmentRepair.Begin(_test.Log, Damage(70), _test.NowMs)!;
        Assert.False(repair.TryAppend(_original.AsSpan(BatchBytes)));
    }

    [Fact]
    public void A_repair_is_refused_without_the_index_entry_of_an_aborted_transaction()
    {
        var test = new TestLog();
        test.Append(TestBatch.Of(1, "aborted", test.NowMs, producerId: 1, producerEpoch: 0, sequence: 0, transactional: true));
        test.Append(TestBatch.Marker(commit: false, 1, 0), AppendOrigin.Coordinator);
        test.Log.Roll(test.NowMs);
        var segment = $"{TestLog.Directory}/00000000000000000000";
        Assert.True(Repair());
        test.Disk.DeleteFile($"{segment}{SegmentFile.TransactionIndex}");
        Assert.False(Repair());

        bool Repair()
        {
            using var repair = SegmentRepair.Begin(test.Log, 0, test.NowMs)!;
            Assert.True(repair.TryAppend(test.Disk.ReadAllBytes($"{segment}{SegmentFile.Log}")));
            return repair.TryFinish();
        }
    }

    [Fact]
    public void A_segment_that_is_missing_or_has_lost_its_end_is_damage()
    {
        _test.Log.Close();
        using (var file = _test.Disk.Open(SecondSegment, DiskOpen.Existing))
            file.SetLength(5 * BatchBytes);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: Count);
        var lost = SecondBase + 5;
        Assert.Equal([lost], Scrub());
        Assert.Equal(ErrorCode.CorruptMessage, _test.Log.ReadChecked(lost, 300).Error);
        Assert.Equal(_original.Length / BatchBytes, Count - ReadAllSound().Count + 5);
    }

    [Theory]
    [InlineData(7)]
    [InlineData(6)]
    [InlineData(RecordBatchLayout.LeaderEpochAt + 3)]
    [InlineData(RecordBatchLayout.LeaderEpochAt)]
    public void Recovery_corrects_fields_that_no_checksum_covers(int damagedByte)
    {
        Damage(damagedByte);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 0);
        Assert.Equal((1, Count), (_test.Log.RecoveryReport.HeadersCorrected, _test.Log.LogEndOffset));
        Assert.Equal(_original, _test.Disk.ReadAllBytes(SecondSegment));
        Assert.Equal(TestLog.Epoch, _test.Log.LeaderEpochs.Latest);
    }

    [Fact]
    public void Reads_that_begin_within_a_segment_check_a_batch_only_once()
    {
        var offset = SecondBase + 3;
        _test.Log.ReadChecked(offset, 300).Slice!.Dispose();
        Damage(RecordBatchLayout.HeaderSizeBytes + 3);
        using var slice = _test.Log.ReadChecked(offset, 300).Slice;
        Assert.NotNull(slice);
    }

    [Fact]
    public async Task A_scrub_does_not_report_batches_that_are_truncated_meanwhile()
    {
        var test = new TestLog();
        test.Append();
        test.Log.Roll(test.NowMs);
        test.Append();
        test.Log.AppendAsLeader(TestBatch.Of(), new LeaderEpoch(1), AppendOrigin.Client, test.NowMs);
        test.Log.Roll(test.NowMs);
        var damaged = new List<long>();
        using var scrub = LogScrub.Run(test.Log, damaged.Add).GetEnumerator();
        Assert.True(scrub.MoveNext() && scrub.MoveNext());

        // The scrub continues when the truncation has removed the epoch of the last batch, while readers still see that batch.
        Task? rest = null;
        Thread? scrubber = null;
        test.Disk.Faults.Unreadable = _ =>
        {
            if (rest is null && test.Log.LeaderEpochs.Latest == TestLog.Epoch)
            {
                rest = Task.Run(() =>
                {
                    scrubber = Thread.CurrentThread;
                    Assert.False(scrub.MoveNext());
                });
                SpinWait.SpinUntil(
                    () => damaged.Count > 0 || scrubber?.ThreadState.HasFlag(ThreadState.WaitSleepJoin) == true,
                    millisecondsTimeout: 5000
                );
            }

            return false;
        };
        test.Log.TruncateTo(2, test.NowMs);
        await rest!;
        Assert.Empty(damaged);
    }

    [Fact]
    public void A_scrub_lets_go_of_a_segment_that_is_deleted_meanwhile()
    {
        using var scrub = LogScrub.Run(_test.Log, offset => Assert.Fail($"damage at {offset}")).GetEnumerator();
        Assert.True(scrub.MoveNext());
        _test.Log.Retention.AdvanceLogStartOffset(_test.Log.LogEndOffset / 2);
        Assert.True(_test.Log.Retention.DeleteOldSegments(_test.Log.LogEndOffset, _test.NowMs) > 0);

        Assert.True(scrub.MoveNext());
        _test.Log.Retention.PurgeDeleted(long.MaxValue);
        Assert.DoesNotContain(_test.Files, name => name.EndsWith(".deleted", StringComparison.Ordinal));
    }

    private List<long> Scrub()
    {
        var damaged = new List<long>();
        Assert.All(LogScrub.Run(_test.Log, damaged.Add), bytes => Assert.True(bytes > 0));
        return damaged;
    }
}
