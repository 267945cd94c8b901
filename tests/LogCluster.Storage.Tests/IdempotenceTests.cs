using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Storage.Tests;

/// <summary>Sequences and epochs of producers (KIP-98, KIP-360).</summary>
public sealed class IdempotenceTests
{
    private readonly TestLog _test = new(LogConfig.Default);

    private AppendResult Append(int sequence, int records = 1, short epoch = 0, long producerId = 7) =>
        _test.Append(TestBatch.Of(records, "v", _test.NowMs, producerId, epoch, sequence));

    /// <summary>A node may have thousands of logs with half-full segments.</summary>
    [Fact]
    public void A_clean_start_does_not_read_the_log()
    {
        var test = new TestLog(LogConfig.Default);
        for (var i = 0; i < 100; i++)
            test.Append(value: new string('v', 50_000));
        var before = test.Disk.ReadCount;
        test.Reopen();
        Assert.InRange(test.Disk.ReadCount - before, 0, 15);
    }

    [Fact]
    public void A_retry_of_any_of_the_last_five_batches_gets_its_first_offset()
    {
        for (var i = 0; i < 6; i++)
            Append(i * 2, records: 2);
        for (var i = 1; i < 6; i++)
            Assert.Equal(
                new AppendResult(ErrorCode.None, i * 2, i * 2 + 1, TestBatch.StartMs, IsDuplicate: true),
                Append(i * 2, records: 2)
            );
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(0, records: 2).Error);
        Assert.Equal(12, _test.Log.LogEndOffset);
    }

    [Fact]
    public void A_batch_with_other_sequences_is_not_a_duplicate()
    {
        Append(0, records: 2);
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(0, records: 1).Error);
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(1, records: 1).Error);
    }

    [Fact]
    public void A_gap_in_the_sequences_is_refused()
    {
        Append(0);
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(2).Error);
        Assert.Equal(1, Append(1).BaseOffset);
    }

    [Fact]
    public void An_unknown_producer_may_start_with_any_sequence()
    {
        Assert.True(Append(41).Succeeded);
        Assert.True(Append(42).Succeeded);
    }

    [Fact]
    public void A_new_epoch_starts_at_sequence_zero_and_fences_the_old_one()
    {
        Append(0);
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(1, epoch: 1).Error);
        Assert.True(Append(0, epoch: 1).Succeeded);
        Assert.Equal(ErrorCode.InvalidProducerEpoch, Append(1, epoch: 0).Error);
        Assert.Equal(2, _test.Log.LogEndOffset);
    }

    [Fact]
    public void Sequences_wrap_to_zero()
    {
        Assert.True(Append(int.MaxValue - 1, records: 2).Succeeded);
        Assert.True(Append(0).Succeeded);
        Assert.True(Append(int.MaxValue - 1, records: 2).IsDuplicate);
    }

    [Fact]
    public void A_retry_across_the_wrap_is_a_duplicate()
    {
        Append(int.MaxValue, records: 3);
        Assert.True(Append(int.MaxValue, records: 3).IsDuplicate);
        Assert.True(Append(2).Succeeded);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_last_batch_is_known_after_a_restart(bool clean)
    {
        Append(0);
        Append(1);
        if (clean)
            _test.Reopen();
        else
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.True(Append(1).IsDuplicate);
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(3).Error);
        Assert.Equal(2, Append(2).BaseOffset);
    }

    /// <summary>A snapshot contains one batch of each producer; the others are found in the log.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_retry_of_any_of_the_last_five_batches_is_a_duplicate_after_a_restart(bool clean)
    {
        for (var i = 0; i < 7; i++)
        {
            Append(i * 2, records: 2);
            Append(i, producerId: 8);
        }

        _test.Log.Roll(_test.NowMs);
        if (clean)
            _test.Reopen();
        else
            _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        for (var i = 2; i < 7; i++)
            Assert.Equal(
                new AppendResult(ErrorCode.None, i * 3, i * 3 + 1, TestBatch.StartMs, IsDuplicate: true),
                Append(i * 2, records: 2)
            );
        Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, Append(2, records: 2).Error);
        Assert.Equal(21, Append(14).BaseOffset);
    }

    [Fact]
    public void The_last_five_batches_are_found_over_several_segments_and_after_a_truncation()
    {
        var test = new TestLog(TestLog.Small);
        for (var i = 0; i < 30; i++)
        {
            test.Append(TestBatch.Of(1, new string('v', 300), test.NowMs, 7, 0, i));
            test.Append(5);
        }

        Assert.True(test.Log.SegmentCount > 10);
        test.Reopen();
        test.Log.TruncateTo(25 * 6, test.NowMs);
        for (var i = 20; i < 25; i++)
            Assert.Equal(i * 6, test.Append(TestBatch.Of(1, new string('v', 300), test.NowMs, 7, 0, i)).BaseOffset);
        Assert.Equal(25 * 6, test.Log.LogEndOffset);
    }

    [Fact]
    public void A_producer_of_old_records_expires_by_the_time_of_its_last_append()
    {
        const long YearMs = 365L * 24 * 3600 * 1000;
        var old = TestBatch.Of(1, "v", _test.NowMs - YearMs, 7, 0, 0);
        Assert.True(_test.Append(old).Succeeded);
        Assert.Equal(0, _test.Log.RemoveExpiredProducers(_test.NowMs + 1000));
        Assert.True(_test.Append(old).IsDuplicate);
        Assert.Equal(1, _test.Log.RemoveExpiredProducers(_test.NowMs + 24 * 3600 * 1000));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1_000)]
    public void Newer_snapshots_neither_extend_nor_shorten_the_life_of_an_idle_producer(int recordAgeHours)
    {
        const long HourMs = 3_600_000;
        var clock = new FakeTimeProvider(DateTimeOffset.FromUnixTimeMilliseconds(TestBatch.StartMs));
        var test = new TestLog(LogConfig.Default, new SimulatedDisk(clock: clock));
        test.Append(TestBatch.Of(1, "v", test.NowMs - (recordAgeHours * HourMs), 7, 0, 0));
        for (var restarts = 0; restarts < 3; restarts++)
        {
            Assert.Equal(0, test.Log.RemoveExpiredProducers(test.NowMs));
            clock.Advance(TimeSpan.FromHours(10));
            test.NowMs = clock.WallClockMs();
            test.Append();
            test.Reopen();
        }

        Assert.Equal(1, test.Log.RemoveExpiredProducers(test.NowMs));
    }

    [Fact]
    public void An_idle_producer_expires_unless_it_has_an_open_transaction()
    {
        Append(0, producerId: 1);
        _test.Append(TestBatch.Of(1, "v", _test.NowMs, 2, 0, 0, transactional: true));
        _test.NowMs += 24 * 3600 * 1000 - 1;
        Assert.Equal(0, _test.Log.RemoveExpiredProducers(_test.NowMs));
        Assert.Equal(1, _test.Log.RemoveExpiredProducers(_test.NowMs + 1));
        Assert.Equal([2], _test.Log.GetProducers().Select(state => state.ProducerId));
        Assert.True(Append(17, producerId: 1).Succeeded);
    }

    [Fact]
    public void A_coordinator_batch_is_checked_by_epoch_but_not_by_sequence()
    {
        Assert.True(_test.Append(TestBatch.Of(1, "v", _test.NowMs, 7, 3, -1), AppendOrigin.Coordinator).Succeeded);
        Assert.True(_test.Append(TestBatch.Of(1, "v", _test.NowMs, 7, 3, 9), AppendOrigin.Coordinator).Succeeded);
        Assert.Equal(
            ErrorCode.InvalidProducerEpoch,
            _test.Append(TestBatch.Of(1, "v", _test.NowMs, 7, 2, 0), AppendOrigin.Coordinator).Error
        );
    }

    [Fact]
    public void A_damaged_producer_snapshot_is_skipped()
    {
        for (var i = 0; i < 10; i++)
            Append(i);
        _test.Log.Roll(_test.NowMs);
        Append(10);
        _test.Disk.CorruptByte($"{TestLog.Directory}/00000000000000000010.snapshot", 20);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.True(Append(10).IsDuplicate);
        Assert.Equal(10, _test.Log.FindProducer(7)!.LastSequence);
    }

    [Fact]
    public void A_snapshot_of_truncated_records_that_a_crash_brings_back_is_not_used()
    {
        const string Snapshot = $"{TestLog.Directory}/00000000000000000002.snapshot";
        Append(0);
        Append(1);
        _test.Reopen();
        var deleted = _test.Disk.ReadAllBytes(Snapshot);
        _test.Log.TruncateTo(1, _test.NowMs);
        Assert.True(_test.Append().Succeeded);
        _test.Disk.ReplaceFile(Snapshot, deleted);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 1);
        _test.Reopen();
        Assert.Equal(0, _test.Log.FindProducer(7)!.LastSequence);
    }
}
