using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Looks for damage in the batches of a leased segment, one by one: a wrong checksum, an offset or a leader epoch that does not fit its
/// <see cref="BatchNeighbours"/>, or a part that the disk cannot read. Not thread-safe; disposing returns the buffer.
/// </summary>
/// <param name="offset">Where the first batch should start; null if its place was checked before.</param>
internal sealed class BatchChecker(LogView view, int index, int position, long? offset, LeaderEpochHistory epochs) : IDisposable
{
    private readonly int _endPosition = view.SizeOf(index);
    private BatchReader? _reader;
    private LeaderEpoch? _epoch;

    /// <summary>The sound batch, after <see cref="MoveNext"/> has returned true.</summary>
    public BatchReader Current => _reader!;

    /// <summary>The position after the last sound batch.</summary>
    public int Position { get; private set; } = position;

    /// <summary>The offset after the last sound batch; null before the first if its place is not known.</summary>
    public long? NextOffset { get; private set; } = offset;

    /// <summary>The next batch is damaged.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>The offset after the damaged batch; -1 if its header cannot be read.</summary>
    public long OffsetAfterDamage { get; private set; } = -1;

    /// <summary>Moves to the next batch; false at the end of the segment and before damage.</summary>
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
                // The damage may be in the number of records, so the next batch says better where it starts.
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
