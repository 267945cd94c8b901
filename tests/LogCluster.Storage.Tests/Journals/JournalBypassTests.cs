using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests.Journals;

public sealed class JournalBypassTests
{
    private static readonly string Large = new('x', 70_000);
    private readonly JournaledDirectory _test = new();
    private readonly HandClock _clock = new();
    private readonly PartitionLog _log;

    public JournalBypassTests()
    {
        _log = _test.Log();
        _log.Config = _log.Config with { SegmentBytes = 1 << 20 };
    }

    private long JournalBytes => _test.JournalFiles.Sum(name => _test.Disk.Stat($"{JournaledDirectory.Root}/{name}").LengthBytes);

    [Fact]
    public void A_large_batch_is_written_once_and_acknowledged_after_the_flush_of_its_log()
    {
        var other = _test.Log("other");
        _test.Append(_log);
        _test.Append(_log, value: Large);
        _test.Append(_log);
        _test.Append(other);

        _test.Sync();
        Assert.Equal((1, 1), (_log.Journal.AcknowledgeableOffset, other.Journal.AcknowledgeableOffset));
        Assert.True(_test.Directory.Journal.Bypass.TryFlush(_clock));
        Assert.Equal(3, _log.Journal.AcknowledgeableOffset);

        _test.Sync();
        Assert.InRange(JournalBytes, 1, 1_000);
        _test.CrashAndReopen();
        Assert.Equal(3, _test.Log().LogEndOffset);
    }

    [Fact]
    public void Small_batches_that_come_during_the_flush_return_to_the_journal()
    {
        _test.Append(_log, value: Large);
        FlushWhile(() =>
        {
            _test.Append(_log);
            _test.Sync();
            Assert.Equal(0, JournalBytes);
        });

        Assert.Equal(1, _log.Journal.AcknowledgeableOffset);
        _test.Sync();
        Assert.Equal((2, 1), (_log.Journal.AcknowledgeableOffset, _log.RecoveryPoint));
        _test.CrashAndReopen();
        Assert.Equal(2, _test.Log().LogEndOffset);
    }

    [Fact]
    public void A_flush_from_before_a_truncation_acknowledges_nothing_after_it()
    {
        _test.Append(_log, records: 2);
        _test.Sync();
        _test.Append(_log, value: Large);
        FlushWhile(() =>
        {
            _test.Append(_log, value: "truncated");
            _log.TruncateTo(1, TestBatch.StartMs);
            _test.Append(_log, records: 3);
        });

        _test.Sync();
        Assert.Equal(0, _log.Journal.AcknowledgeableOffset);
        _test.Directory.Journal.Bypass.TryFlush(_clock);
        _test.Sync();
        Assert.Equal(3, _log.Journal.AcknowledgeableOffset);
        _test.CrashAndReopen();
        Assert.Equal(3, _test.Log().LogEndOffset);
    }

    [Fact]
    public void Many_small_batches_for_one_flush_count_as_a_large_one()
    {
        for (var i = 0; i < 50; i++)
            _test.Append(_log, value: Large[..16_000]);

        _test.Directory.Journal.Bypass.TryFlush(_clock);
        _test.Sync();
        Assert.Equal(50, _log.Journal.AcknowledgeableOffset);
        Assert.InRange(JournalBytes, 1, Large.Length);
    }

    [Theory]
    [InlineData(0, 20)]
    [InlineData(6, 0)]
    public void Logs_return_to_the_journal_if_flushes_are_slow(int flushMs, int expectedCount)
    {
        var logs = Enumerable.Range(2, 20).Select(length => _test.Log(new string('t', length))).ToList();
        logs.ForEach(log => log.Config = _log.Config);
        _test.Disk.Faults.Flushing = path => _clock.NowMs += path.EndsWith(".log", StringComparison.Ordinal) ? flushMs : 0;
        for (var round = 0; round < 50; round++)
        {
            _test.Directory.Journal.Bypass.TryFlush(_clock);
            logs.ForEach(log => _test.Append(log, value: Large));
            _test.Sync();
        }

        Assert.Equal(expectedCount, logs.Count(log => log.Journal.AcknowledgeableOffset < log.LogEndOffset));
    }

    /// <summary>Twelve logs each get five batches of 16 KB per round. A flush takes 1 ms, plus the time for its new bytes.</summary>
    [Theory]
    [InlineData(20, 1.0, 1.3)]
    [InlineData(4_000, 1.8, 2.1)]
    public void Medium_batches_are_written_once_if_the_disk_is_the_bottleneck(int megabytesPerSecond, double ratioMin, double ratioMax)
    {
        var test = new JournaledDirectory(journalBytesMax: 1 << 30);
        var logs = Enumerable.Range(2, 12).Select(length => test.Log(new string('t', length))).ToList();
        logs.ForEach(log => log.Config = log.Config with { SegmentBytes = 1 << 30 });
        var lengths = new Dictionary<string, long>(StringComparer.Ordinal);
        test.Disk.Faults.Flushing = path =>
        {
            var length = test.Disk.Stat(path).LengthBytes;
            test.Clock.NowMs += 1 + ((length - lengths.GetValueOrDefault(path)) / 1_000 / megabytesPerSecond);
            lengths[path] = length;
        };

        Run(rounds: 40);
        var (journaled, stored) = (Journaled(), logs.Sum(log => log.SizeBytes));
        Run(rounds: 20);

        Assert.InRange(1 + ((double)(Journaled() - journaled) / (logs.Sum(log => log.SizeBytes) - stored)), ratioMin, ratioMax);

        long Journaled() => test.JournalFiles.Sum(name => test.Disk.Stat($"{JournaledDirectory.Root}/{name}").LengthBytes);

        void Run(int rounds)
        {
            for (var round = 0; round < rounds; round++)
            {
                for (var batch = 0; batch < 5; batch++)
                    logs.ForEach(log => test.Append(log, value: Large[..16_000]));
                test.Sync();
                test.Directory.Journal.Bypass.TryFlush(test.Clock);
            }
        }
    }

    [Fact]
    public void Very_large_batches_bypass_the_journal_for_any_number_of_logs()
    {
        foreach (var log in Enumerable.Range(2, 12).Select(length => _test.Log(new string('t', length))).ToList())
        {
            log.Config = _log.Config;
            _test.Append(log, value: new('x', 800_000));
        }

        _test.Sync();
        Assert.InRange(JournalBytes, 0, 1_000);
    }

    [Theory]
    [InlineData(false, 2)]
    [InlineData(true, 0)]
    public void A_flush_mark_reveals_lost_batches_unless_they_were_truncated(bool truncates, long flushedEndOffset)
    {
        var bypass = _test.Directory.Journal.Bypass;
        for (var i = 0; i < 2; i++)
        {
            _test.Append(_log, value: Large);
            bypass.TryFlush(_clock);
            _clock.NowMs += (long)Math.Max(0, bypass.AddFlushMarks(_clock).TotalMilliseconds);
        }

        Assert.Equal(Timeout.InfiniteTimeSpan, bypass.AddFlushMarks(_clock));
        _test.Sync();
        if (truncates)
            _log.TruncateTo(0, TestBatch.StartMs);
        using (var segment = _test.Disk.Open($"{_log.Directory}/00000000000000000000.log", DiskOpen.Existing))
        {
            segment.SetLength(0);
            segment.Flush();
        }

        _test.CrashAndReopen();
        Assert.Equal((0, flushedEndOffset), (_test.Log().LogEndOffset, _test.Log().RecoveryReport.FlushedEndOffset));
    }

    private void FlushWhile(Action meanwhile)
    {
        _test.Disk.Faults.Flushing = _ =>
        {
            _test.Disk.Faults.Flushing = null;
            meanwhile();
        };
        Assert.True(_test.Directory.Journal.Bypass.TryFlush(_clock));
    }
}
