using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Checks a leased segment for corruption, batch by batch. Detects bad checksums, unreadable data, and offsets or leader epochs that
/// conflict with the <see cref="BatchNeighbours"/>. Not thread-safe; disposing returns the buffer.
/// </summary>
/// <param name="offset">The expected base offset of the first batch; null if it was already checked.</param>
internal sealed class BatchChecker(LogView view, int index, int position, long? offset, LeaderEpochHistory epochs) : IDisposable
{
    private readonly int _endPosition = view.SizeOf(index);
    private BatchReader? _reader;
    private LeaderEpoch? _epoch;

    /// <summary>The current valid batch, after <see cref="MoveNext"/> has returned true.</summary>
    public BatchReader Current => _reader!;

    /// <summary>The position after the last valid batch.</summary>
    public int Position { get; private set; } = position;

    /// <summary>The offset after the last valid batch. Initially the expected base offset, which may be null.</summary>
    public long? NextOffset { get; private set; } = offset;

    /// <summary>True if the check stopped at a corrupt batch.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>The offset after the damaged batch; -1 if its header cannot be read.</summary>
    public long OffsetAfterDamage { get; private set; } = -1;

    /// <summary>Advances to the next batch. Returns false at the end of the segment or at a corrupt batch.</summary>
    public bool MoveNext()
    {
        if (IsDamaged || Position >= _endPosition)
            return false;
        IsDamaged = !TryCheckNext();
        return !IsDamaged;
    }

    private bool TryCheckNext()
    {
        try
        {
            _reader ??= new BatchReader(view.Segments[index].File, Position, _endPosition);
            if (!_reader.MoveNext())
                return false;
            var (batch, isCrcValid) = (_reader.Header, _reader.IsCrcValid);
            var next = _reader.PeekNext();
            var nextOffset = next?.BaseOffset ?? (_reader.NextPosition == _endPosition ? view.EndOffsetOf(index) : long.MaxValue);
            var neighbours = new BatchNeighbours(NextOffset ?? batch.BaseOffset, _epoch, nextOffset, next?.LeaderEpoch);
            if (!isCrcValid || !neighbours.HavePlaceFor(batch) || !neighbours.Allow(batch.LeaderEpoch, epochs.EpochAt(batch.BaseOffset)))
            {
                // The record count may be corrupt, so the next batch's base offset is more reliable.
                OffsetAfterDamage = next?.BaseOffset ?? batch.NextOffset;
                return false;
            }

            (Position, NextOffset, _epoch) = (_reader.NextPosition, batch.NextOffset, batch.LeaderEpoch);
            return true;
        }
        catch (IOException fault) when (LostContent.Is(fault))
        {
            return false;
        }
    }

    public void Dispose() => _reader?.Dispose();
}
