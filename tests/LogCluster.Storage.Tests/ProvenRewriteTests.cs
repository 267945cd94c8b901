using LogCluster.Records;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Storage.Compaction;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Tests.Support;

namespace LogCluster.Storage.Tests;

/// <summary>A rewrite whose new file does not have what it should leaves the old one in place.</summary>
public sealed class ProvenRewriteTests
{
    private const int BatchCount = 6;

    /// <summary>Changes of a file of equal batches. Checksums find only the last one.</summary>
    private static readonly Dictionary<string, Func<byte[][], IEnumerable<byte[]>>> Changes = new()
    {
        ["a batch is missing"] = batches => batches.Where((_, index) => index != 1),
        ["the next batch is in place of another"] = batches => [batches[0], batches[2], .. batches[2..]],
        ["the end is missing"] = batches => batches[..^1],
        ["a batch has the records of another"] = batches => [batches[0], [.. batches[1][..8], .. batches[2][8..]], .. batches[2..]],
        ["a bit has flipped"] = batches =>
            [
                [.. batches[0][..^2], (byte)(batches[0][^2] ^ 1), batches[0][^1]],
                .. batches[1..],
            ],
    };

    private readonly TestLog _test = new(TestLog.Small);

    public static TheoryData<string> ChangeNames => new(Changes.Keys);

    [Theory]
    [MemberData(nameof(ChangeNames))]
    public void Compaction_keeps_the_old_segment(string change)
    {
        var log = Open(CompactedLog.Config, change);
        var range = CompactionRange.Find(log, log.LogEndOffset, _test.NowMs)!.Value;
        Assert.Throws<InvalidDataException>(() => new LogCompaction(log, range, (1, 2), 1 << 20, _test.NowMs).Run().Count());
        AssertUnchanged(log);
    }

    [Theory]
    [MemberData(nameof(ChangeNames))]
    public void A_repair_keeps_the_old_segment(string change)
    {
        var log = Open(TestLog.Small, change);
        using (var repair = SegmentRepair.Begin(log, 0, _test.NowMs)!)
        {
            Assert.True(repair.TryAppend(_test.Disk.ReadAllBytes(log.View.FileOf(0))));
            Assert.Throws<IOException>(() => repair.TryFinish());
        }

        AssertUnchanged(log);
    }

    [Theory]
    [MemberData(nameof(ChangeNames))]
    public void A_truncation_beside_a_reader_keeps_the_old_segment(string change)
    {
        var log = Open(TestLog.Small, change);
        var (path, before) = (log.View.FileOf(0), _test.Disk.ReadAllBytes(log.View.FileOf(0)));
        using var reader = log.Read(0, 1).Slice;
        Assert.Throws<IOException>(() => log.TruncateTo(BatchCount - 1, _test.NowMs));
        Assert.Equal(before, _test.Disk.ReadAllBytes(path));
    }

    private PartitionLog Open(LogConfig config, string change)
    {
        _test.Log.Dispose();
        var log = PartitionLog.Open(new ChangingDisk(_test.Disk, Changes[change]), TestLog.Directory, _test.Log.Partition, config, default);
        for (var i = 0; i < BatchCount; i++)
            Assert.True(
                log.AppendAsLeader(TestBatch.Keyed([($"k{i}", $"v{i}")]), TestLog.Epoch, AppendOrigin.Client, _test.NowMs).Succeeded
            );
        log.Roll(_test.NowMs);
        log.Flush();
        return log;
    }

    private void AssertUnchanged(PartitionLog log)
    {
        Assert.Equal(
            Enumerable.Range(0, BatchCount).Select(offset => (long)offset),
            TestLog.ReadAll(log, 0).Select(batch => batch.BaseOffset)
        );
        Assert.DoesNotContain(_test.Files, name =>
            name.EndsWith(".cleaned", StringComparison.Ordinal) || name.EndsWith(".deleted", StringComparison.Ordinal)
        );
    }

    /// <summary>Changes the batches that are written to a new copy of a segment.</summary>
    private sealed class ChangingDisk(IDisk disk, Func<byte[][], IEnumerable<byte[]>> change) : DiskDecorator(disk)
    {
        protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
        {
            if (path.Contains(".log.", StringComparison.Ordinal))
                source = change([.. source.ToArray().Chunk(TestBatch.Keyed([("k0", "v0")]).Length)]).SelectMany(batch => batch).ToArray();
            file.Write(offset, source);
        }
    }
}
