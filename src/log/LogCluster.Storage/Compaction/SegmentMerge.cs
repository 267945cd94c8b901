using System.Buffers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Compaction;

/// <summary>
/// Writes what remains of neighbouring segments into one new segment, whose files end with <c>.cleaned</c> until <see cref="PartitionLog"/>
/// puts it into the place of the old ones. Works in steps, so that it disturbs nothing else. Not thread-safe; disposing deletes the files
/// of a segment that was not used.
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
    /// Yields after each batch, with the number of bytes that were read. Then the files of the new segment are complete and durable.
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
        // The last batch says how far the segment reaches: after a crash in the middle of the replacement that decides which old segments
        // go.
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

    /// <summary>Deletes the files, unless they have their place in the log.</summary>
    public void Dispose()
    {
        _merged.Close();
        foreach (var extension in SegmentFile.Extensions)
            log.Disk.DeleteFile(_merged.NameOf(extension).Path);
    }
}
