using System.Buffers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Writes the retained records of adjacent segments into one new segment. Its files have the suffix <c>.cleaned</c> until
/// <see cref="PartitionLog"/> swaps it in. It works in small steps so as not to delay other work. Not thread-safe; disposing deletes the
/// files of an unused segment.
/// </summary>
/// <param name="read">Reads a source, and throws when it is damaged.</param>
internal sealed class SegmentMerge(
    PartitionLog log,
    LogSegment[] sources,
    Func<LogSegment, IEnumerable<BatchReader>> read,
    CompactedTransactions transactions,
    BatchCompactor compactor,
    long wallClockMs
) : IDisposable
{
    private static int WriteBytes => Knob.Of(1 << 20);

    private readonly ArrayBufferWriter<byte> _unwritten = new();
    private readonly LogSegment _merged = LogSegment.Create(
        log.Disk,
        log.Directory,
        sources[0].BaseOffset,
        log.Config.Indexes,
        wallClockMs,
        SegmentFile.CleanedAt(wallClockMs)
    );

    public LogSegment Merged => _merged;

    /// <summary>
    /// Runs the merge, and yields the size of each batch read. When the enumeration ends, the new segment is complete and durable.
    /// </summary>
    public IEnumerable<int> Run()
    {
        foreach (var source in sources)
        {
            foreach (var reader in read(source))
            {
                Add(reader, isLast: source == sources[^1] && reader.NextPosition == source.SizeBytes);
                yield return reader.Header.SizeBytes;
            }
        }

        Write();
        _merged.Seal();
        _merged.Flush(isSealed: true);
    }

    private void Add(BatchReader reader, bool isLast)
    {
        var view = reader.View;
        var isObsolete = transactions.IsObsolete(view, out var aborted);
        if (aborted is { } transaction)
            _merged.Transactions.Add(transaction);
        // The last batch defines the segment's end offset. After a crash during the swap, that offset determines which old segments to
        // delete.
        var remaining = compactor.Compact(reader.Batch, view, isObsolete, mustStay: isLast || compactor.MustStay(view.Header));
        Invariant.Check(!isLast || !remaining.IsEmpty);
        _unwritten.Write(remaining.Span);
        if (_unwritten.WrittenCount >= WriteBytes)
            Write();
    }

    private void Write()
    {
        if (_unwritten.WrittenCount == 0)
            return;
        _merged.Write(_unwritten.WrittenSpan);
        _merged.AddToIndexes(_unwritten.WrittenSpan);
        _unwritten.Clear();
    }

    /// <summary>Deletes the temporary files, unless they were swapped into the log.</summary>
    public void Dispose()
    {
        _merged.Close();
        foreach (var extension in SegmentFile.Extensions)
            log.Disk.DeleteFile(_merged.NameOf(extension).Path);
    }
}
