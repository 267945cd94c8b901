using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

public sealed class ColdReadTests
{
    private const int Megabyte = 1 << 20;

    [Fact]
    public void A_reader_of_old_records_prefetches_each_large_piece_once_and_one_at_the_tail_none()
    {
        var test = new TestLog(LogConfig.Default);
        var pieces = new List<(long Position, int Bytes)>();
        test.Disk.Advised = (_, position, bytes) => pieces.Add((position, bytes));
        while (test.Log.SizeBytes < 7 * Megabyte)
            test.Append(value: new string('x', 50_000));
        test.ReadAll();
        Assert.Empty(pieces);

        test.Log.Roll(test.NowMs);
        test.ReadAll();
        Assert.Equal(
            [(2 * Megabyte, 2 * Megabyte), (4 * Megabyte, 2 * Megabyte), (6 * Megabyte, (int)test.Log.SizeBytes - (6 * Megabyte))],
            pieces
        );
    }

    [Fact]
    public void A_prefetch_that_fails_does_not_fail_the_read()
    {
        var test = new TestLog(LogConfig.Default);
        while (test.Log.SizeBytes < 3 * Megabyte)
            test.Append(value: new string('x', 50_000));
        test.Log.Roll(test.NowMs);
        test.Disk.Advised = (_, _, _) => throw new IOException("too many open files");
        Assert.Equal(test.Log.LogEndOffset, test.ReadAll().Count);
    }

    [Fact]
    public void A_cold_read_does_not_need_the_lock_of_the_log()
    {
        var test = new TestLog(TestLog.Small with { FlushMessages = 1 });
        for (var i = 0; i < 50; i++)
            test.Append();
        test.Reopen();
        var readBytes = 0;
        // With flush.messages=1 an append holds the lock during its flush.
        test.Disk.Faults.Flushing = _ =>
        {
            var reader = new Thread(() =>
            {
                using var slice = test.Log.ReadChecked(3, Megabyte, committedOnly: true).Slice;
                readBytes = slice?.Length ?? 0;
            });
            reader.Start();
            Assert.True(reader.Join(TimeSpan.FromSeconds(30)));
        };
        test.Append();
        Assert.True(readBytes > 0);
    }
}
