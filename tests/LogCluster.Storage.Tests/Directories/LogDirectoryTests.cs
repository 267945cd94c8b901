using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Directories;

public sealed class LogDirectoryTests
{
    private const string Root = "/data";
    private static readonly Uuid Topic = new(1234567);
    private static readonly TopicPartition Partition = new("some.topic-x", 3);
    private readonly SimulatedDisk _disk = new(3);

    public LogDirectoryTests()
    {
        _disk.CreateDirectory(Root);
        _disk.FlushDirectory("/");
    }

    private LogDirectory Open() =>
        LogDirectory.Open(_disk, Root, new LogDirectoryOptions { Config = TestLog.Small, WallClockMs = TestBatch.StartMs });

    private static void Append(PartitionLog log) =>
        Assert.True(log.AppendAsLeader(TestBatch.Of(2), new LeaderEpoch(1), AppendOrigin.Client, 0).Succeeded);

    [Fact]
    public void A_clean_stop_preserves_everything()
    {
        var directory = Open();
        Assert.False(directory.WasCleanlyClosed);
        Assert.Null(directory.Meta);
        directory.Format(new MetaProperties("cluster", new NodeId(4), new Uuid(99)));
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        for (var i = 0; i < 20; i++)
            Append(log);
        log.Retention.AdvanceLogStartOffset(3);
        directory.WriteHighWatermarks([KeyValuePair.Create(Partition, 37L)]);
        directory.Close(brokerEpoch: 17);

        directory = Open();
        Assert.Equal(17, directory.PreviousBrokerEpoch);
        Assert.Equal(new MetaProperties("cluster", new NodeId(4), new Uuid(99)), directory.Meta);
        Assert.Equal(37, directory.HighWatermarks[Partition]);
        log = directory.Find(Partition)!;
        Assert.Equal((3, 40, 40), (log.LogStartOffset, log.LogEndOffset, log.RecoveryPoint));
        Assert.Equal(Topic, log.TopicId);
        Assert.Equal(0, log.RecoveryReport.SegmentsChecked);

        Append(log);
        Assert.False(_disk.FileExists($"{Root}/{CleanShutdownMarker.FileName}"));
        _disk.Crash(SimulatedDiskCrash.ProcessKill);
        directory = Open();
        Assert.False(directory.WasCleanlyClosed);
        log = directory.Find(Partition)!;
        Assert.Equal((3, 42), (log.LogStartOffset, log.LogEndOffset));
        Assert.True(log.RecoveryReport.SegmentsChecked > 0);
    }

    [Theory]
    [InlineData(SimulatedDiskCrash.ProcessKill)]
    [InlineData(SimulatedDiskCrash.PowerLoss)]
    public void A_start_that_changes_no_log_keeps_the_marker_of_the_clean_stop(SimulatedDiskCrash crash)
    {
        var directory = Open();
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        for (var i = 0; i < 20; i++)
            Append(log);
        directory.Close(brokerEpoch: 17);

        // The leader of this epoch appends nothing, and another start removes the epoch again.
        directory = Open();
        directory.Find(Partition)!.AssignLeaderEpoch(new LeaderEpoch(2));
        directory.Close(brokerEpoch: 18);
        Open().Dispose();
        Open();
        _disk.Crash(crash);
        directory = Open();
        Assert.Equal(18, directory.PreviousBrokerEpoch);
        directory.Close(CleanShutdownMarker.NoBrokerEpoch);
        Assert.Equal(18, CleanShutdownMarker.Read(_disk, Root));

        directory = Open();
        Append(directory.Find(Partition)!);
        _disk.Crash(crash);
        Assert.False(Open().WasCleanlyClosed);
    }

    [Fact]
    public void A_second_process_is_locked_out()
    {
        using var first = Open();
        Assert.Throws<IOException>(Open);
        first.Dispose();
        Open().Dispose();
    }

    [Fact]
    public void A_failed_log_prevents_the_marker_of_a_clean_stop()
    {
        var directory = Open();
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        Append(log);
        _disk.Faults.FailFlushIn = 1;
        Assert.Throws<IOException>(() => log.Flush());
        directory.Close(1);
        Assert.Null(CleanShutdownMarker.Read(_disk, Root));
        directory = Open();
        Assert.Equal(2, directory.Find(Partition)!.LogEndOffset);
    }

    [Fact]
    public void A_deletion_happens_in_two_steps_and_completes_after_a_stop()
    {
        var directory = Open();
        Append(directory.GetOrCreate(Partition, Topic, TestLog.Small, 0));
        var other = new TopicPartition("other", 0);
        Append(directory.GetOrCreate(other, Topic, TestLog.Small, 0));
        var deleted = directory.Find(Partition)!;
        var read = deleted.Read(0, 1000);
        Assert.True(directory.Delete(Partition));
        read.Slice!.CopyTo(0, new byte[read.LengthBytes]);
        read.Slice.Dispose();
        Assert.Equal(ErrorCode.KafkaStorageError, deleted.Read(0, 1000).Error);
        Assert.Equal(ErrorCode.KafkaStorageError, deleted.AppendAsLeader(TestBatch.Of(), new LeaderEpoch(1), AppendOrigin.Client, 0).Error);
        Assert.False(directory.Delete(Partition));
        Assert.Null(directory.Find(Partition));
        var name = Assert.Single(_disk.ListDirectories(Root), name => name.EndsWith("-delete", StringComparison.Ordinal));
        Assert.StartsWith("some.topic-x-3.", name, StringComparison.Ordinal);
        directory.PurgeDeleted(9);
        Assert.Equal(2, _disk.ListDirectories(Root).Count);
        directory.Close(1);
        directory = Open();
        Assert.Equal([other], directory.Logs.Select(log => log.Partition));
        directory.PurgeDeleted(TestBatch.StartMs);
        Assert.Equal(["other-0"], _disk.ListDirectories(Root));
        Assert.Equal(0, directory.GetOrCreate(Partition, Topic, TestLog.Small, 0).LogEndOffset);
    }

    [Fact]
    public void Strays_keep_their_files_and_a_future_log_replaces_the_current_one()
    {
        var directory = Open();
        Append(directory.GetOrCreate(Partition, Topic, TestLog.Small, 0));
        directory.MarkStray(Partition);
        var future = directory.Futures.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        Append(future);
        Append(future);
        directory.Close(1);
        directory = Open();
        Assert.Null(directory.Find(Partition));
        Assert.Equal(4, directory.Futures.Find(Partition)!.LogEndOffset);
        var log = directory.Futures.Promote(Partition, 0);
        Assert.Null(directory.Futures.Find(Partition));
        Assert.Equal((4, Topic), (log.LogEndOffset, log.TopicId));
        Append(log);
        directory.Close(1);
        directory = Open();
        Assert.Equal(6, directory.Find(Partition)!.LogEndOffset);
        Assert.Single(_disk.ListDirectories(Root), name => name.EndsWith("-stray", StringComparison.Ordinal));
    }

    [Fact]
    public void The_metadata_log_is_not_among_the_other_logs()
    {
        var directory = Open();
        Append(directory.OpenMetadataLog(TestLog.Small, 0));
        Assert.Empty(directory.Logs);
        directory.Close(1);
        directory = Open();
        Assert.Empty(directory.Logs);
        Assert.Equal(2, directory.OpenMetadataLog(TestLog.Small, 0).LogEndOffset);
        Assert.Equal(Uuid.MetadataTopic, directory.OpenMetadataLog(TestLog.Small, 0).TopicId);
    }

    [Fact]
    public void A_truncation_lowers_the_checkpoints_before_the_next_append()
    {
        var directory = Open();
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        for (var i = 0; i < 10; i++)
            Append(log);
        log.Flush();
        log.Retention.AdvanceLogStartOffset(11);
        directory.WriteCheckpoints();
        log.TruncateTo(4, 0);
        Append(log);
        Assert.Equal(4, OffsetCheckpoint.Read(_disk, $"{Root}/{OffsetCheckpoint.RecoveryPointFile}")[Partition]);
        _disk.Crash(SimulatedDiskCrash.ProcessKill);
        log = Open().Find(Partition)!;
        Assert.Equal((4, 6), (log.LogStartOffset, log.LogEndOffset));
    }

    [Fact]
    public void Records_that_replace_lost_records_are_neither_durable_nor_compacted()
    {
        var directory = Open();
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        for (var i = 0; i < 10; i++)
            Append(log);
        log.Flush();
        directory.WriteCheckpoints();
        OffsetCheckpoint.Write(_disk, $"{Root}/{OffsetCheckpoint.CleanerFile}", [KeyValuePair.Create(Partition, 20L)]);
        using (var file = _disk.Open($"{log.Directory}/00000000000000000000.log", DiskOpen.Existing))
            file.SetLength(4 * TestBatch.Of(2).Length);
        _disk.Crash(SimulatedDiskCrash.ProcessKill);
        log = Open().Find(Partition)!;
        Assert.Equal((8, 8), (log.LogEndOffset, log.CompactedOffset));
        foreach (var file in (string[])[OffsetCheckpoint.RecoveryPointFile, OffsetCheckpoint.CleanerFile])
            Assert.Equal(8, OffsetCheckpoint.Read(_disk, $"{Root}/{file}")[Partition]);
    }

    [Theory]
    [InlineData(true, 3)]
    [InlineData(false, 1)]
    public void A_gap_between_segments_is_truncated_unless_the_log_was_compacted(bool wasCleaned, int batches)
    {
        var directory = Open();
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        Assert.True(log.AppendAsFollower(TestBatch.Of(baseOffset: 0), 0).Succeeded);
        Assert.True(log.AppendAsFollower(TestBatch.Of(baseOffset: 5, value: new string('x', 1000)), 0).Succeeded);
        log.Dispose();
        // As after a compaction that removed the end of a segment.
        _disk.Rename($"{log.Directory}/00000000000000000001.log", $"{log.Directory}/00000000000000000005.log");
        Assert.True(
            PartitionLog
                .Open(_disk, log.Directory, Partition, log.Config, new LogOpenOptions { CompactedOffset = 5 })
                .AppendAsFollower(TestBatch.Of(baseOffset: 6), 0)
                .Succeeded
        );
        if (wasCleaned)
            OffsetCheckpoint.Write(_disk, $"{Root}/{OffsetCheckpoint.CleanerFile}", [KeyValuePair.Create(Partition, 5L)]);
        _disk.Crash(SimulatedDiskCrash.ProcessKill);
        Assert.Equal(batches, TestLog.ReadAll(Open().Find(Partition)!, 0).Count);
    }

    /// <summary>
    /// A replica that copies a compacted log may end with a batch after a gap. So does a log in which the disk has changed the last offset,
    /// but then one bit differs, and the log stays closed.
    /// </summary>
    [Theory]
    [InlineData(6L, 6, 0L, 5L)]
    [InlineData(null, 0, 0L, 5L)]
    [InlineData(7L, 0, 0L, 6L)]
    [InlineData(16L, 0, 0L, 6L, 15L)]
    public void A_kill_keeps_the_last_batch_after_a_gap_unless_a_flipped_bit_explains_the_gap(
        long? endOffset,
        long highWatermark,
        params long[] baseOffsets
    )
    {
        var directory = Open();
        var log = directory.GetOrCreate(Partition, Topic, TestLog.Small, 0);
        Assert.All(baseOffsets, baseOffset => Assert.True(log.AppendAsFollower(TestBatch.Of(baseOffset: baseOffset), 0).Succeeded));
        directory.WriteHighWatermarks([KeyValuePair.Create(Partition, highWatermark)]);
        _disk.Crash(SimulatedDiskCrash.ProcessKill);
        Assert.Equal(endOffset, Open().Find(Partition)?.LogEndOffset);
    }

    [Fact]
    public void The_name_of_a_directory_tells_its_kind()
    {
        var partition = new TopicPartition(new string('x', 249), 12);
        foreach (
            var kind in (PartitionDirectoryKind[])
                [PartitionDirectoryKind.Deleting, PartitionDirectoryKind.Future, PartitionDirectoryKind.Stray]
        )
        {
            var name = PartitionDirectoryName.Make(partition, kind, new Random(1));
            Assert.True(name.Length <= 255);
            Assert.True(PartitionDirectoryName.TryParse(name, out var parsed));
            Assert.Equal((kind, 12), (parsed.Kind, parsed.Partition.Partition));
        }

        Assert.True(PartitionDirectoryName.TryParse("a.b-delete-0", out var odd));
        Assert.Equal(new PartitionDirectoryName(new TopicPartition("a.b-delete", 0), PartitionDirectoryKind.Log), odd);
        foreach (var name in (string[])["", "-0", "topic", "topic-", "topic-x", "topic-1x"])
            Assert.False(PartitionDirectoryName.TryParse(name, out _));
    }
}
