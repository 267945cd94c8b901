using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>An offset index has no checksum, and a start after a clean stop does not read it. So none of its bits may matter.</summary>
public sealed class DamagedIndexTests
{
    private const int Batches = 24;
    private const string Index = $"{TestLog.Directory}/00000000000000000000.index";

    [Fact]
    public void No_flipped_bit_changes_what_is_read() => ForEachBit(test =>
    {
        for (var offset = 0; offset < Batches; offset += 3)
            Assert.Equal(Enumerable.Range(offset, Batches - offset), test.ReadAll(offset, maxBytes: 5_000).Select(batch => (int)batch.BaseOffset));
    });

    [Fact]
    public void No_flipped_bit_changes_what_a_truncation_keeps() => ForEachBit(test =>
    {
        const int Kept = Batches / 2;
        test.Log.TruncateTo(Kept, test.NowMs);
        Assert.Equal(Kept, test.Log.LogEndOffset);
        Assert.Equal(Kept, test.ReadAll().Count);
        Assert.Equal(Kept - 1, test.Log.FindByTimestamp(TestBatch.StartMs + Kept - 1)!.Value.Offset);
    });

    private static void ForEachBit(Action<TestLog> check)
    {
        var bits = 8 * Write().Disk.Stat(Index).LengthBytes;
        Assert.True(bits > 0);
        for (var bit = 0; bit < bits; bit++)
        {
            var test = Write();
            test.Disk.CorruptByte(Index, bit / 8, (byte)(1 << (bit % 8)));
            test.Reopen();
            check(test);
        }
    }

    private static TestLog Write()
    {
        var test = new TestLog(LogConfig.Default with { IndexIntervalBytes = 1_000 });
        // Some places in these values look like the header of a batch: a length of 512 and the magic 2.
        var value = string.Concat(Enumerable.Repeat("\0\0\u0002\0\0\0\0\0\u0002", 50));
        for (var i = 0; i < Batches; i++, test.NowMs++)
            test.Append(value: value);
        test.Reopen();
        return test;
    }
}
