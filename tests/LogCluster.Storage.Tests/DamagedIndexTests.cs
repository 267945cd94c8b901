using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>An offset index has no checksum, and a start after a clean stop does not read it. So none of its bits may matter.</summary>
public sealed class DamagedIndexTests
{
    private const int Batches = 24;
    private const string Index = $"{TestLog.Directory}/00000000000000000000.index";

    /// <summary>A value with these bytes looks like the header of a batch.</summary>
    private const string LengthAndMagic = "\0\0\u0002\0\0\0\0\0\u0002";

    [Fact]
    public void No_flipped_bit_changes_what_is_read() =>
        ForEachBit(test =>
        {
            for (var offset = 0; offset < Batches; offset += 3)
                Assert.Equal(
                    Enumerable.Range(offset, Batches - offset),
                    test.ReadAll(offset, maxBytes: 5_000).Select(batch => (int)batch.BaseOffset)
                );
        });

    [Fact]
    public void No_flipped_bit_changes_what_a_truncation_keeps() =>
        ForEachBit(test =>
        {
            const int Kept = Batches / 2;
            test.Log.TruncateTo(Kept, test.NowMs);
            Assert.Equal(Kept, test.Log.LogEndOffset);
            Assert.Equal(Kept, test.ReadAll().Count);
            Assert.Equal(Kept - 1, test.Log.FindByTimestamp(TestBatch.StartMs + Kept - 1)!.Value.Offset);
        });

    [Theory]
    [InlineData(0, 100)]
    [InlineData(1, 0)]
    public void An_entry_that_points_to_a_false_header_in_a_value_is_ignored(int baseOffset, int lastOffsetDelta)
    {
        var header = $"\0\0\0\0\0\0\0{(char)baseOffset}{LengthAndMagic}\0\0\0\0\0\0\0\0\0{(char)lastOffsetDelta}";
        for (var shift = 0; shift < header.Length; shift++)
        {
            var test = Write(new string('x', shift) + string.Concat(Enumerable.Repeat(header, 17)));
            test.Disk.CorruptByte(Index, 7, 0x80);
            test.Reopen();
            Assert.Equal(Batches - 3, test.ReadAll(3, maxBytes: 5_000).Count);
            test.Log.TruncateTo(2, test.NowMs);
            Assert.Equal(2, test.ReadAll(maxBytes: int.MaxValue).Count);
        }
    }

    private static void ForEachBit(Action<TestLog> check)
    {
        var value = string.Concat(Enumerable.Repeat(LengthAndMagic, 50));
        var bits = 8 * Write(value).Disk.Stat(Index).LengthBytes;
        Assert.True(bits > 0);
        for (var bit = 0; bit < bits; bit++)
        {
            var test = Write(value);
            test.Disk.CorruptByte(Index, bit / 8, (byte)(1 << (bit % 8)));
            test.Reopen();
            check(test);
        }
    }

    private static TestLog Write(string value)
    {
        var test = new TestLog(LogConfig.Default with { IndexIntervalBytes = 1_000 });
        for (var i = 0; i < Batches; i++, test.NowMs++)
            test.Append(value: value);
        test.Reopen();
        return test;
    }
}
