using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Compaction;

/// <summary>Random work on compacted logs. Whatever happens, consumers must find the latest value of each key.</summary>
[Trait("Category", "Slow")]
public sealed class CompactionTests
{
    [Fact]
    public void Only_the_latest_record_of_each_key_remains()
    {
        var test = new TestLog(CompactedLog.Config);
        for (var i = 0; i < 50; i++)
            test.Append(TestBatch.Keyed([($"k{i % 5}", $"v{i}"), ("deleted", i == 49 ? null : "v")], test.NowMs));
        Compact(test);
        Assert.Equal([("k0", "v45"), ("k1", "v46"), ("k2", "v47"), ("k3", "v48"), ("k4", "v49"), ("deleted", null)], Records(test));
        Assert.Equal(100, test.Log.LogEndOffset);

        // The deletion stays for delete.retention.ms.
        test.NowMs += CompactedLog.Config.DeleteRetentionMs - 1;
        test.Append(TestBatch.Keyed([("k0", "last")], test.NowMs));
        Compact(test);
        Assert.Contains(("deleted", null), Records(test));
        test.NowMs++;
        test.Append(TestBatch.Keyed([("k1", "last")], test.NowMs));
        Compact(test);
        Assert.Equal([("k2", "v47"), ("k3", "v48"), ("k4", "v49"), ("k0", "last"), ("k1", "last")], Records(test));
    }

    [Fact]
    public void A_consumer_gets_an_emptied_batch_alone_only_when_nothing_follows()
    {
        var test = new TestLog(CompactedLog.Config);
        for (var i = 0; i < 50; i++)
            test.Append(TestBatch.Keyed([("k", $"v{i}")], test.NowMs));
        Compact(test);
        var emptied = test.Log.ReadChecked(0, 4000);
        emptied.Slice!.Dispose();
        Assert.Equal(RecordBatchLayout.HeaderSizeBytes, emptied.LengthBytes);

        var all = test.Log.ReadForConsumer(0, 4000, 50, minOneBatch: true, committedOnly: false);
        all.Slice!.Dispose();
        Assert.Equal(50, all.NextOffset);
        Assert.True(all.LengthBytes > RecordBatchLayout.HeaderSizeBytes);

        var limited = test.Log.ReadForConsumer(0, 4000, emptied.NextOffset, minOneBatch: true, committedOnly: false);
        limited.Slice!.Dispose();
        Assert.Equal((emptied.LengthBytes, emptied.NextOffset), (limited.LengthBytes, limited.NextOffset));
    }

    [Fact]
    public void A_consumer_skips_the_emptied_batches_of_many_producers()
    {
        var test = new TestLog(CompactedLog.Config);
        for (var i = 0; i < 50; i++)
            test.Append(TestBatch.Keyed([("k", $"v{i}")], test.NowMs, producerId: i, producerEpoch: 0, sequence: 0));
        Compact(test);

        var read = test.Log.ReadForConsumer(0, 4000, 50, minOneBatch: true, committedOnly: false);
        read.Slice!.Dispose();
        Assert.Equal(50, read.NextOffset);
    }

    [Fact]
    public void Aborted_records_go_at_once_and_their_marker_later()
    {
        var test = new TestLog(CompactedLog.Config);
        test.Append(TestBatch.Keyed([("a", "old")]));
        test.Append(TestBatch.Keyed([("a", "aborted")], TestBatch.StartMs, 1, 0, 0, transactional: true));
        // The key of this record looks like that of a marker (KAFKA-14055).
        test.Append(TestBatch.Keyed([("\0\0\0\0", "kept")]));
        test.Append(TestBatch.Marker(commit: false, 1, 0), AppendOrigin.Coordinator);
        test.Append(TestBatch.Keyed([("b", "committed")], TestBatch.StartMs, 1, 0, 1, transactional: true));
        test.Append(TestBatch.Marker(commit: true, 1, 0), AppendOrigin.Coordinator);
        test.Log.OnHighWatermarkAdvanced(test.Log.LogEndOffset);
        Compact(test);
        Assert.Equal([("a", "old"), ("\0\0\0\0", "kept"), ("b", "committed")], Records(test));
        Assert.Equal(2, test.ReadAll().Count(batch => batch.IsControl && batch.RecordCount == 1));
        for (var round = 0; round < 2; round++)
        {
            test.NowMs += CompactedLog.Config.DeleteRetentionMs;
            test.Append(TestBatch.Keyed([("c", "v")]));
            Compact(test);
        }

        // That of the committed transaction stays, because its record does.
        Assert.Single(test.ReadAll(), batch => batch.IsControl && batch.RecordCount == 1);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_open_transaction_replaces_no_value_before_it_commits(bool commits)
    {
        var test = new TestLog(CompactedLog.Config);
        test.Append(TestBatch.Keyed([("a", "older"), ("a", "old")]));
        test.Log.Roll(test.NowMs);
        test.Append(TestBatch.Keyed([("a", "new")], TestBatch.StartMs, 1, 0, 0, transactional: true));
        Compact(test);
        Assert.Equal([("a", "old")], Records(test));

        test.Append(TestBatch.Marker(commits, 1, 0), AppendOrigin.Coordinator);
        test.Log.OnHighWatermarkAdvanced(test.Log.LogEndOffset);
        Compact(test);
        Assert.Equal([("a", commits ? "new" : "old")], Records(test));
    }

    [Fact]
    public void A_damaged_key_removes_no_record_of_another_key()
    {
        var (test, filler, damaged) = (new TestLog(CompactedLog.Config), new string('x', 400), new List<long>());
        test.Append(TestBatch.Keyed([("user-3", "latest"), ("a", filler)]));
        test.Append(TestBatch.Keyed([("b", filler)]));
        test.Append(TestBatch.Keyed([("user-1", filler)]));
        var segment = $"{TestLog.Directory}/00000000000000000003.log";
        test.Disk.CorruptByte(segment, test.Disk.ReadAllBytes(segment).AsSpan().IndexOf("user-1"u8) + 5, '1' ^ '3');
        Assert.Throws<InvalidDataException>(() => Compaction(test, damaged.Add).Run().Sum());
        Assert.Equal([3], damaged);
        Assert.Equal([2, 1], test.ReadAll(upToOffset: 3).Select(batch => batch.RecordCount));
    }

    [Fact]
    public void A_damaged_offset_does_not_let_an_older_value_win()
    {
        var (test, damaged) = (new TestLog(CompactedLog.Config), new List<long>());
        test.Append(TestBatch.Keyed([("a", "1"), ("b", "1"), ("c", "1"), ("d", "1")]));
        Compact(test);
        test.Append(TestBatch.Keyed([("e", "1"), ("k", "old")]));
        var position = (int)test.Disk.Stat(test.Log.View.FileOf(4)).LengthBytes;
        test.Append(TestBatch.Keyed([("k", "newest")]));
        // Offset 6 becomes 2.
        test.Disk.CorruptByte(test.Log.View.FileOf(4), position + sizeof(long) - 1, 4);
        Assert.Throws<InvalidDataException>(() => Compaction(test, damaged.Add).Run().Sum());
        Assert.Equal([6], damaged);
    }

    [Fact]
    public void A_log_that_is_compacted_no_more_keeps_its_records()
    {
        var test = new TestLog(CompactedLog.Config);
        test.Append(TestBatch.Keyed([("k", "old"), ("k", "new")]));
        var compaction = Compaction(test);
        test.Log.Config = test.Log.Config with { Compacts = false };
        Assert.True(compaction.Run().Sum() > 0);
        Assert.Equal([("k", "old"), ("k", "new")], Records(test));
    }

    [Fact]
    public void A_tombstone_stays_when_its_retention_has_no_end()
    {
        var test = new TestLog(CompactedLog.Config with { DeleteRetentionMs = long.MaxValue });
        test.Append(TestBatch.Keyed([("k", "value"), ("k", null)]));
        Compact(test);
        test.Append(TestBatch.Keyed([("other", "value")]));
        Compact(test);
        Assert.Equal([("k", null), ("other", "value")], Records(test));
    }

    [Fact]
    public void A_truncation_meanwhile_does_not_cost_the_older_values()
    {
        var (test, filler) = (new TestLog(CompactedLog.Config), new string('x', 400));
        test.Append(TestBatch.Keyed([("k", "old"), ("a", filler)]));
        test.Append(TestBatch.Keyed([("k", "truncated"), ("b", filler)]));
        using var compaction = Compaction(test).Run().GetEnumerator();
        Assert.True(compaction.MoveNext() && compaction.MoveNext());
        test.Log.TruncateTo(2, test.NowMs);
        while (compaction.MoveNext()) { }

        Assert.Equal([("k", "old"), ("a", filler)], Records(test));
        Assert.Null(test.Log.CompactedOffset);
    }

    [Fact]
    public void A_truncation_of_the_segment_that_is_being_compacted_keeps_the_records_before_it()
    {
        var test = new TestLog(CompactedLog.Config);
        foreach (var key in (string[])["a", "b", "c"])
            test.Append(TestBatch.Keyed([("k", "v"), (key, "v")]));
        using var compaction = Compaction(test).Run().GetEnumerator();
        // The last step reads for the new segment.
        for (var step = 0; step < 4; step++)
            Assert.True(compaction.MoveNext());
        test.Log.TruncateTo(4, test.NowMs);
        while (compaction.MoveNext()) { }

        Assert.Equal([2, 2], test.ReadAll().Select(batch => batch.RecordCount));
    }

    /// <summary>A replica is copied again, or a topic created again, while its former log is still being compacted.</summary>
    [Fact]
    public void A_compaction_of_a_former_log_leaves_the_files_of_the_next_one_alone()
    {
        var test = new TestLog(CompactedLog.Config);
        for (var i = 0; i < 3; i++)
            test.Append(TestBatch.Keyed([("k", $"v{i}")]));
        using var former = Compaction(test).Run().GetEnumerator();
        for (var step = 0; step < 4; step++)
            Assert.True(former.MoveNext());
        test.Reopen();
        test.NowMs++;
        using var next = Compaction(test).Run().GetEnumerator();
        for (var step = 0; step < 4; step++)
            Assert.True(next.MoveNext());
        former.Dispose();
        while (next.MoveNext()) { }

        Assert.Equal([("k", "v2")], Records(test));
    }

    [Fact]
    public void The_space_of_replaced_segments_is_free_before_the_compaction_ends()
    {
        var test = new TestLog(CompactedLog.Config);
        for (var i = 0; i < 50; i++)
            test.Append(TestBatch.Keyed([("k", $"v{i}")]));
        Assert.True(Compaction(test).Run().Sum(_ => test.Log.Retention.PurgeDeleted(test.NowMs)) > 0);
    }

    [Fact]
    public void A_batch_with_more_keys_than_the_memory_takes_is_compacted_in_several_runs()
    {
        var test = new TestLog(CompactedLog.Config with { SegmentBytes = 1 << 20 });
        test.Append(ManyKeys("old"));
        test.Append(ManyKeys("new"));
        for (var run = 0; run < 3; run++)
            _ = Compaction(test, keysBytesMax: 0).Run().Sum();
        Assert.Equal(test.Log.LogEndOffset, test.Log.CompactedOffset);
        Assert.Equal(Enumerable.Repeat("new", 1_000), Records(test).Select(record => record.Value));
    }

    /// <summary>Depending on the seed, the offset map grows or fills up, and its bitmap covers all or only some offsets.</summary>
    [Fact]
    public void Exactly_the_latest_records_remain_for_any_number_of_keys_and_any_memory()
    {
        for (var seed = 0; seed < 20; seed++)
        {
            var random = new Random(seed);
            var test = new TestLog(CompactedLog.Config with { SegmentBytes = 1 << 20 });
            var (keyCount, keysBytesMax) = (random.Next(1, 100 << (seed % 8)), random.Next(1 << (14 + (seed % 7))));
            var written = new List<(string Key, string? Value)>();
            for (var round = 0; round < 2; round++)
            {
                for (var batch = 0; batch < 20; batch++)
                {
                    written.AddRange(
                        Enumerable.Range(written.Count, 500).Select(index => ($"{random.Next(keyCount)}", (string?)$"{index}"))
                    );
                    test.Append(TestBatch.Keyed([.. written[^500..]]));
                }

                while (test.Log.CompactedOffset != test.Log.LogEndOffset)
                    Assert.True(Compaction(test, keysBytesMax: keysBytesMax).Run().Sum() > 0);
                Assert.Equal(Enumerable.Reverse(written).DistinctBy(record => record.Key).Reverse(), Records(test));
            }
        }
    }

    /// <summary>KAFKA-4529: the memory for keys is full before the tombstone, but its segment is rewritten.</summary>
    [Fact]
    public void A_tombstone_does_not_go_together_with_the_value_that_it_deletes()
    {
        var test = new TestLog(CompactedLog.Config with { SegmentBytes = 1 << 20 });
        test.Append(TestBatch.Keyed([("deleted", "v")]));
        test.Append(ManyKeys("v"));
        test.Append(TestBatch.Keyed([("deleted", null)]));
        _ = Compaction(test, keysBytesMax: 0).Run().Sum();
        Assert.Contains(("deleted", "v"), Records(test));
        test.NowMs += CompactedLog.Config.DeleteRetentionMs;
        Compact(test);
        Assert.Equal([("deleted", null)], Records(test).Where(record => record.Key == "deleted"));
    }

    /// <summary>KAFKA-8522: neither the age of the record nor that of its file counts, which each merge renews.</summary>
    [Fact]
    public void A_tombstone_keeps_its_first_horizon_through_merges_and_restarts()
    {
        var test = new TestLog(CompactedLog.Config);
        test.Append(TestBatch.Keyed([("deleted", null)]));
        test.NowMs += 10 * CompactedLog.Config.DeleteRetentionMs;
        for (var horizonMs = test.NowMs + CompactedLog.Config.DeleteRetentionMs; test.NowMs <= horizonMs; test.NowMs++)
        {
            test.Append(TestBatch.Keyed([("k", "v")], test.NowMs));
            Compact(test);
            test.Reopen();
            Assert.Equal(test.NowMs < horizonMs, Records(test).Contains(("deleted", null)));
        }
    }

    /// <summary>KAFKA-8351: no two of these segments fit into one, so the marker is rewritten apart from its records.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_transaction_over_several_groups_of_segments_keeps_its_outcome(bool commit)
    {
        var (test, filler) = (new TestLog(CompactedLog.Config), new string('x', 400));
        test.Append(TestBatch.Keyed([("a", "old"), ("b", "old")]));
        foreach (var (sequence, key) in ((string[])["a", "b"]).Index())
        {
            test.Append(TestBatch.Keyed([(key, "new")], TestBatch.StartMs, 1, 0, sequence, transactional: true));
            test.Append(TestBatch.Keyed([($"after {key}", filler)]));
            test.Log.Roll(test.NowMs);
        }

        test.Append(TestBatch.Marker(commit, 1, 0), AppendOrigin.Coordinator);
        test.Append(TestBatch.Keyed([("after the marker", filler)]));
        test.Log.OnHighWatermarkAdvanced(test.Log.LogEndOffset);
        for (var round = 0; round < 3; round++, test.NowMs += CompactedLog.Config.DeleteRetentionMs)
        {
            test.Append(TestBatch.Keyed([("c", "v")]));
            Compact(test);
            Assert.True(test.Log.SegmentCount > 3);
            Assert.Equal(
                Enumerable.Repeat(commit ? "new" : "old", 2),
                Records(test).Where(record => record.Key is "a" or "b").Select(record => record.Value)
            );
            Assert.Single(test.ReadAll(), batch => batch.IsControl && batch.RecordCount == 1);
        }
    }

    /// <summary>The header of a batch may lie across the end of a read buffer, at each of its bytes.</summary>
    [Theory]
    [InlineData(100, 100)]
    [InlineData(10, 60)]
    public void A_segment_that_is_larger_than_a_read_buffer_keeps_the_latest_record_of_each_key(int valueBytesMin, int valueBytesMax)
    {
        const int Keys = 15_000;
        var test = new TestLog(CompactedLog.Config with { SegmentBytes = 1 << 30, IndexIntervalBytes = 4096 });
        var random = new Random(1);
        var records = Enumerable
            .Range(0, Keys + 100)
            .Select(i => ($"key{i % Keys:D8}", (string?)new string('v', random.Next(valueBytesMin, valueBytesMax))))
            .ToList();
        records.ForEach(record => test.Append(TestBatch.Keyed([record])));
        Compact(test);
        Assert.Equal(records[100..], Records(test));
    }

    /// <summary>More than the smallest memory for keys takes.</summary>
    private static byte[] ManyKeys(string? value) => TestBatch.Keyed([.. Enumerable.Range(0, 1_000).Select(key => ($"{key}", value))]);

    private static LogCompaction Compaction(TestLog test, Action<long>? damaged = null, long keysBytesMax = 1 << 20)
    {
        test.Log.Roll(test.NowMs);
        test.Log.Flush();
        return new LogCompaction(
            test.Log,
            CompactionRange.Find(test.Log, test.Log.LogEndOffset, test.NowMs)!.Value,
            (1, 2),
            keysBytesMax,
            test.NowMs
        )
        {
            Damaged = damaged,
        };
    }

    private static void Compact(TestLog test)
    {
        Assert.True(Compaction(test).Run().Sum() > 0);
        Assert.Null(CompactionRange.Find(test.Log, test.Log.LogEndOffset, test.NowMs));
    }

    private static List<(string Key, string? Value)> Records(TestLog test)
    {
        var reader = new TableReader();
        while (reader.ReadMore(test.Log, 4000, test.Log.LogEndOffset)) { }

        return reader.Records;
    }

    [Fact]
    public void Consumers_find_the_latest_value_of_each_key()
    {
        var compactionCount = 0;
        for (var seed = 0; seed < 300; seed++)
        {
            var test = new CompactedLog(seed, seed);
            test.Open();
            for (var step = 0; step < 200; step++)
            {
                test.Step();
                if (step % 10 == 0)
                    test.CheckTable();
            }

            test.Batches.CheckProducers(test.Log);
            compactionCount += test.CompactionCount;
        }

        Assert.InRange(compactionCount, 1000, 100_000);
    }

    /// <summary>KAFKA-4529: a consumer that needs less than delete.retention.ms for the whole log must see each deletion.</summary>
    [Fact]
    public void A_slow_consumer_sees_each_deletion()
    {
        var (finishedCount, sawCompaction) = (0, 0);
        for (var seed = 0; seed < 150; seed++)
        {
            var test = new CompactedLog(seed, seed) { CompactsInSteps = false };
            test.Open();
            var (reader, startedMs, compactionsBefore) = (new TableReader(), test.NowMs, 0);
            for (var step = 0; step < 400; step++)
            {
                test.Step();
                // After a truncation the last stable offset can be lower for a while, even below what was compacted.
                if (
                    reader.Offset > test.Log.LastStableOffset(test.HighWatermark)
                    || test.NowMs - startedMs >= CompactedLog.Config.DeleteRetentionMs
                )
                    (reader, startedMs, compactionsBefore) = (new TableReader(), test.NowMs, test.CompactionCount);
                if (reader.ReadMore(test.Log, 400, test.HighWatermark) || reader.Offset < test.Log.CompactedOffset)
                    continue;
                Assert.Equal(test.Model.At(test.Log.LastStableOffset(test.HighWatermark)), reader.Table);
                finishedCount++;
                sawCompaction += test.CompactionCount > compactionsBefore ? 1 : 0;
            }
        }

        Assert.True(finishedCount > 1000 && sawCompaction > 100, $"{finishedCount} reads, {sawCompaction} with a compaction meanwhile");
    }

    [Theory]
    [InlineData(SimulatedDiskCrash.PowerLoss, 1)]
    [InlineData(SimulatedDiskCrash.PowerLoss, 2)]
    [InlineData(SimulatedDiskCrash.PowerLoss, 3)]
    [InlineData(SimulatedDiskCrash.ProcessKill, 4)]
    public void A_compacted_log_survives_a_crash_at_every_change_of_the_disk(SimulatedDiskCrash crash, int seed)
    {
        const int StepCount = 150;
        var calm = new CompactedLog(seed, seed);
        var before = calm.Disk.ChangeCount;
        calm.Open();
        for (var step = 0; step < StepCount; step++)
            calm.Step();
        var changeCount = calm.Disk.ChangeCount - before;
        Assert.InRange(changeCount, 200, 5000);
        for (var crashIn = 1; crashIn <= changeCount; crashIn++)
        {
            var test = new CompactedLog(seed, (seed * 10_000) + crashIn);
            test.Disk.Faults.CrashIn = crashIn;
            Assert.ThrowsAny<IOException>(() =>
            {
                test.Open();
                for (var step = 0; step < StepCount; step++)
                    test.Step();
            });
            var flushed = test.HighWatermark;
            test.Disk.Crash(crash);
            test.Open();
            Assert.True(test.Log.LogEndOffset >= flushed, $"{test.Log.LogEndOffset} is below {flushed}, which was flushed");
            test.CheckTable();
            test.Batches.CheckProducers(test.Log);
            for (var step = 0; step < 30; step++)
                test.Step();
            test.CheckTable();
        }
    }
}
