using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>Recovery of damage in the middle of a log that may be truncated, because its records can be restored from elsewhere.</summary>
public sealed class DamageTests
{
    private readonly TestLog _test = new(LogConfig.Default) { IsRestorable = true };

    /// <summary>Two messages of magic 1, as Kafka wrote them before 0.11.</summary>
    private static readonly byte[] OldMessages = Convert.FromHexString(
        "00000000000000000000001d434fba4701000000015d3ef79800000000036b6579000000046f6c6430"
            + "00000000000000010000001d34488ad101000000015d3ef79800000000036b6579000000046f6c6431"
    );

    private string LogFile => $"{TestLog.Directory}/00000000000000000000.log";

    [Theory]
    [InlineData(RecordBatchLayout.HeaderSizeBytes + 3)]
    [InlineData(RecordBatchLayout.BatchLengthAt + 3)]
    [InlineData(RecordBatchLayout.MagicAt)]
    public void Sound_batches_after_a_damaged_one_are_kept_before_the_log_is_truncated(int damagedByte)
    {
        for (var i = 0; i < 10; i++)
            _test.Append();
        var before = _test.Disk.ReadAllBytes(LogFile);
        var batchBytes = before.Length / 10;
        _test.Disk.CorruptByte(LogFile, (4 * batchBytes) + damagedByte, 0x40);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Equal(4, _test.Log.LogEndOffset);
        Assert.Equal(["00000000000000000004.log.damaged"], _test.Log.RecoveryReport.DamagedFiles);
        var kept = _test.Disk.ReadAllBytes($"{TestLog.Directory}/00000000000000000004.log.damaged");
        Assert.Equal(before[(5 * batchBytes)..], kept[batchBytes..]);
        // Later starts do not change it.
        _test.Append();
        _test.Reopen();
        Assert.Equal(5, _test.Log.LogEndOffset);
        Assert.Equal(kept, _test.Disk.ReadAllBytes($"{TestLog.Directory}/00000000000000000004.log.damaged"));
    }

    [Theory]
    [InlineData(true, 0)]
    [InlineData(false, 0)]
    [InlineData(true, 2)]
    [InlineData(false, 2)]
    public void A_log_with_messages_of_an_old_format_is_not_opened_and_stays_unchanged(bool wasCleanlyClosed, int newerBefore)
    {
        for (var i = 0; i < newerBefore; i++)
            _test.Append();
        _test.Log.Close();
        using (var file = _test.Disk.Open(LogFile, DiskOpen.Existing))
            file.Write(file.Length, OldMessages);
        var (names, content) = (_test.Files, _test.Disk.ReadAllBytes(LogFile));
        var fault = Assert.Throws<IOException>(() =>
            PartitionLog.Open(
                _test.Disk,
                TestLog.Directory,
                _test.Log.Partition,
                _test.Config,
                new LogOpenOptions { WasCleanlyClosed = wasCleanlyClosed }
            )
        );
        Assert.Contains("old format", fault.Message, StringComparison.Ordinal);
        Assert.Equal(names, _test.Files);
        Assert.Equal(content, _test.Disk.ReadAllBytes(LogFile));
    }

    [Fact]
    public void A_flipped_bit_does_not_turn_a_batch_into_an_old_message()
    {
        for (var i = 0; i < 3; i++)
            _test.Append();
        _test.Disk.CorruptByte(LogFile, RecordBatchLayout.MagicAt, 2);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Equal(0, _test.Log.LogEndOffset);
        Assert.Single(_test.Log.RecoveryReport.DamagedFiles);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(30)]
    [InlineData(80)]
    public void A_torn_end_is_truncated_without_a_copy(int missingBytes)
    {
        for (var i = 0; i < 3; i++)
            _test.Append();
        using (var file = _test.Disk.Open(LogFile, DiskOpen.Existing))
            file.SetLength(file.Length - missingBytes);
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.InRange(_test.Log.LogEndOffset, 1, 2);
        Assert.Empty(_test.Log.RecoveryReport.DamagedFiles);
        Assert.DoesNotContain(_test.Files, name => name.Contains("damaged", StringComparison.Ordinal));
    }

    [Fact]
    public void Whole_segments_after_the_damage_are_kept_too()
    {
        var test = new TestLog(TestLog.Small) { IsRestorable = true };
        for (var i = 0; i < 30; i++)
            test.Append();
        Assert.True(test.Log.SegmentCount > 2);
        var second = test.Files.Where(name => SegmentFile.TryParse(name, SegmentFile.Log, out _)).ElementAt(1);
        test.Disk.CorruptByte($"{TestLog.Directory}/{second}", 70);
        test.CrashAndReopen(SimulatedDiskCrash.ProcessKill, recoveryPoint: 0);
        Assert.Equal(test.Log.RecoveryReport.SegmentsDropped + 1, test.Log.RecoveryReport.DamagedFiles.Count);
        Assert.All(test.Log.RecoveryReport.DamagedFiles, name => Assert.Contains(name, test.Files));
    }

    [Fact]
    public void Without_space_for_the_copy_nothing_is_truncated()
    {
        for (var i = 0; i < 10; i++)
            _test.Append();
        var length = _test.Disk.Stat(LogFile).LengthBytes;
        _test.Disk.CorruptByte(LogFile, 100);
        _test.Disk.Faults.CapacityBytes = length + 10;
        Assert.Throws<IOException>(() => _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill));
        Assert.Equal(length, _test.Disk.Stat(LogFile).LengthBytes);
        _test.Disk.Faults.CapacityBytes = SimulatedDiskFaults.UnlimitedBytes;
        _test.CrashAndReopen(SimulatedDiskCrash.ProcessKill);
        Assert.Single(_test.Log.RecoveryReport.DamagedFiles);
    }

    [Fact]
    public void After_a_clean_stop_a_start_offset_beyond_the_end_is_ignored()
    {
        for (var i = 0; i < 3; i++)
            _test.Append();
        _test.Log.Close();
        var log = PartitionLog.Open(
            _test.Disk,
            TestLog.Directory,
            _test.Log.Partition,
            _test.Config,
            new LogOpenOptions { WasCleanlyClosed = true, LogStartOffset = 99 }
        );
        Assert.Equal((0, 3), (log.LogStartOffset, log.LogEndOffset));
    }

    [Fact]
    public void A_damaged_time_index_does_not_delete_recent_records()
    {
        var test = new TestLog(TestLog.Small with { RetentionMs = 10_000 });
        for (var i = 0; i < 30; i++)
            test.Append();
        test.Log.Close();
        var index = $"{TestLog.Directory}/00000000000000000000.timeindex";
        var lastEntry = test.Disk.Stat(index).LengthBytes - 12;
        // The largest timestamp of the segment is now decades ago.
        test.Disk.CorruptByte(index, lastEntry + 3, 0x80);
        var log = PartitionLog.Open(
            test.Disk,
            TestLog.Directory,
            test.Log.Partition,
            test.Config,
            new LogOpenOptions { WasCleanlyClosed = true }
        );
        Assert.Equal(0, log.Retention.DeleteOldSegments(log.LogEndOffset, test.NowMs));
        Assert.NotEqual(0, log.Retention.DeleteOldSegments(log.LogEndOffset, test.NowMs + 10_001));
    }
}
