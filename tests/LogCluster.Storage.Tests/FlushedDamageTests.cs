using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Journals;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>Damage to data that had reached the disk neither removes intact records, nor changes the offsets of a log.</summary>
public sealed class FlushedDamageTests
{
    private const string FirstSegment = $"{TestLog.Directory}/00000000000000000000.log";

    private static readonly int BatchBytes = TestBatch.Of(1, "value").Length;

    [Theory]
    [InlineData(0, 4)]
    [InlineData(10, 4)]
    [InlineData(0, 9)]
    [InlineData(10, 9)]
    public void No_flipped_bit_makes_crash_recovery_truncate_a_batch(long recoveryPoint, int damagedBatch)
    {
        for (var bit = 0; bit < 8 * BatchBytes; bit++)
        {
            var test = Filled(LogConfig.Default, 10);
            test.Disk.CorruptByte(FirstSegment, (damagedBatch * BatchBytes) + (bit / 8), (byte)(1 << (bit % 8)));
            var content = test.Disk.ReadAllBytes(FirstSegment);
            if (Record.Exception(() => test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint)) is { } fault)
            {
                Assert.Equal(damagedBatch, Assert.IsType<CorruptLogException>(fault).Offset);
                Assert.Equal(content, test.Disk.ReadAllBytes(FirstSegment));
                Assert.Equal(0, test.Disk.OpenHandleCount);
            }
            else
            {
                Assert.True(test.Log.LogEndOffset >= 10, $"bit {bit} has truncated the log");
            }
        }
    }

    [Theory]
    [InlineData(2)]
    [InlineData(4)]
    public void Nor_does_a_flipped_bit_in_a_batch_that_contains_zeros(int damagedBatch)
    {
        var value = new string('\0', 1_100) + new string('x', 600);
        var batchBytes = TestBatch.Of(1, value).Length;
        for (var bit = 0; bit < 8 * batchBytes; bit += bit < 8 * RecordBatchLayout.HeaderSizeBytes ? 1 : 37)
        {
            var test = new TestLog(LogConfig.Default);
            for (var i = 0; i < 5; i++)
                test.Append(1, value);
            test.Disk.CorruptByte(FirstSegment, (damagedBatch * batchBytes) + (bit / 8), (byte)(1 << (bit % 8)));
            var fault = Record.Exception(() => test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 0));
            var endOffset = fault is null ? test.Log.LogEndOffset : Assert.IsType<CorruptLogException>(fault).End.Offset;
            Assert.True(endOffset >= 5, $"bit {bit} has truncated the log");
        }
    }

    [Fact]
    public void A_flipped_bit_in_a_large_batch_with_zeros_is_no_torn_write()
    {
        var test = new TestLog(LogConfig.Default);
        for (var i = 0; i < 20; i++)
            test.Append(1, new string('\0', 1_024) + new string('x', 900_000));
        test.Disk.CorruptByte(FirstSegment, 2_000_000);
        var damage = Assert.Throws<CorruptLogException>(() => test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 0));
        Assert.Equal((2, 20), (damage.Offset, damage.End.Offset));
    }

    [Fact]
    public void Every_power_failure_counts_as_a_torn_write()
    {
        for (var seed = 0; seed < 500; seed++)
        {
            var (test, random) = (new TestLog(LogConfig.Default, new SimulatedDisk(seed)), new Random(seed));
            test.Append();
            test.Log.Flush();
            for (var i = 0; i < 8; i++)
                test.Append(random.Next(1, 4), new string('x', random.Next(600)));
            test.CrashAndReopen(SimulatedDiskCrash.PowerLoss);
            Assert.Equal(test.Log.LogEndOffset, test.ReadAll()[^1].NextOffset);
        }
    }

    [Fact]
    public void A_zeroed_sector_below_the_recovery_point_is_corruption()
    {
        var test = Filled(LogConfig.Default, 30);
        test.Log.Flush();
        using (var file = test.Disk.Open(FirstSegment, DiskOpen.Existing))
            file.Write(512, new byte[512]);
        Assert.Equal(30, Assert.Throws<CorruptLogException>(() => test.CrashAndReopen(SimulatedDiskCrash.ProcessKill)).End.Offset);
    }

    [Fact]
    public void A_log_that_stays_closed_retains_its_transaction_index()
    {
        var test = Filled(LogConfig.Default, 2);
        test.Append(TestBatch.Keyed([("key", "aborted")], producerId: 1, producerEpoch: 0, sequence: 0, transactional: true));
        test.Append(TestBatch.Marker(commit: false, 1, 0), AppendOrigin.Coordinator);
        var path = Path.ChangeExtension(FirstSegment, ".txnindex");
        var index = test.Disk.ReadAllBytes(path);
        test.Disk.CorruptByte(FirstSegment, RecordBatchLayout.HeaderSizeBytes);
        Assert.Throws<CorruptLogException>(() => test.CrashAndReopen(SimulatedDiskCrash.ProcessKill));
        Assert.Equal(index, test.Disk.ReadAllBytes(path));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_journal_repairs_a_log_only_if_it_contains_all_records_after_the_damage(bool isLastJournaled)
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        for (var i = 0; i < 10; i++)
        {
            test.Append(log);
            if (i < 9 || isLastJournaled)
                test.Sync();
        }

        test.Disk.CorruptByte(FirstSegment, (4 * BatchBytes) + RecordBatchLayout.HeaderSizeBytes);
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        if (isLastJournaled)
            Assert.Equal(10, TestLog.ReadAll(test.Directory.Find(log.Partition)!, 0).Count);
        else
            Assert.Equal(4, Assert.IsType<CorruptLogException>(test.Directory.OpenFailureOf(log.Partition)).Offset);
    }

    [Theory]
    [InlineData(true, ".log")]
    [InlineData(true, ".log", ".index", ".timeindex")]
    [InlineData(false, ".log")]
    public void A_lost_first_segment_does_not_advance_the_log_start_offset(bool isClean, params string[] lost)
    {
        var test = Filled(TestLog.Small, 40);
        test.Log.Close();
        Assert.All(lost, extension => test.Disk.DeleteFile(Path.ChangeExtension(FirstSegment, extension)));
        var log = test.Open(isClean, recoveryPoint: 40);
        Assert.Equal((0, 0, 40), (log.LogStartOffset, log.FindLostStart(), log.LogEndOffset));
        Assert.Equal(ErrorCode.CorruptMessage, log.ReadChecked(0, 1000).Error);
    }

    [Fact]
    public void A_crash_during_retention_does_not_look_like_a_lost_segment()
    {
        for (var changes = 1; changes < 20; changes++)
        {
            var test = Filled(TestLog.Small with { RetentionBytes = 1 }, 40);
            test.Log.Flush();
            test.Disk.Faults.CrashIn = changes;
            _ = Record.Exception(() => test.Log.Retention.DeleteOldSegments(40, test.NowMs));
            test.Disk.Faults.CrashIn = 0;
            test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
            Assert.Null(test.Log.FindLostStart());
        }
    }

    [Fact]
    public void The_offsets_of_a_lost_last_segment_are_skipped()
    {
        var test = Filled(TestLog.Small, 40);
        test.Log.Close();
        test.Disk.DeleteFile(test.Log.View.FileOf(39));
        var log = test.Open(recoveryPoint: 40);
        Assert.Equal(40 - log.LogEndOffset, log.SkipLostOffsets(TestLog.Epoch, test.NowMs));
        Assert.Equal((40, 40, true), (log.LogEndOffset, log.RecoveryPoint, log.RecoveryReport.WasTruncated));
    }

    [Fact]
    public void The_leader_epochs_replace_a_corrupt_log_start_offset()
    {
        var test = new JournaledDirectory();
        var log = test.Log();
        for (var i = 0; i < 15; i++)
            test.Append(log);
        log.Retention.AdvanceLogStartOffset(10);
        test.Directory.Close(brokerEpoch: 1);
        var path = $"{JournaledDirectory.Root}/{OffsetCheckpoint.LogStartFile}";
        test.Disk.ReplaceText(path, test.Disk.TryReadText(path)!.Replace("t 0 10", "t 0 14", StringComparison.Ordinal));
        test.Reopen();
        Assert.Equal(10, test.Directory.Find(log.Partition)!.LogStartOffset);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_time_index_that_has_lost_its_last_entries_does_not_expire_recent_records(int keptEntries)
    {
        var test = new TestLog(TestLog.Small with { RetentionMs = 10_000 });
        for (var i = 0; i < 20; i++, test.NowMs += 1_000)
            test.Append();
        test.Log.Close();
        var newestMs = TestBatch.StartMs + (1_000 * (test.Log.View.EndOffsetOf(0) - 1));
        using (var file = test.Disk.Open(Path.ChangeExtension(FirstSegment, ".timeindex"), DiskOpen.Existing))
            file.SetLength(12 * keptEntries);
        Assert.Equal(0, test.Open().Retention.DeleteOldSegments(20, newestMs + 10_000));
    }

    private static TestLog Filled(LogConfig config, int batchCount)
    {
        var test = new TestLog(config);
        for (var i = 0; i < batchCount; i++)
            test.Append();
        return test;
    }
}
