using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The in-memory summary of a <see cref="RaftNode"/>'s log: its start, its end, and each epoch's start offset. It always matches the log on
/// disk, because every log change is an output of the node.
/// </summary>
public sealed class LogOutline
{
    private readonly List<EpochStart> _epochs = [];

    /// <summary>Creates the in-memory summary of an existing log.</summary>
    /// <param name="start">The end of the snapshot that the log starts after; offset 0 and no epoch for a complete log.</param>
    /// <param name="flushedEnd">
    /// Where the log ended when it was last flushed, if that is known. A log that ends earlier has lost records.
    /// </param>
    public LogOutline(
        OffsetAndEpoch start,
        IEnumerable<(LeaderEpoch Epoch, long StartOffset)> epochs,
        long endOffset,
        OffsetAndEpoch? flushedEnd = null
    )
    {
        Invariant.Check(endOffset >= start.Offset);
        Start = start;
        EndOffset = endOffset;
        foreach (var (epoch, startOffset) in epochs)
            Note(epoch, startOffset);
        LostEnd = flushedEnd is { } flushed && endOffset < flushed.Offset ? flushed : null;
        ForgetLossIfRepaired();
    }

    /// <summary>The end offset and epoch of the snapshot after which the log starts.</summary>
    public OffsetAndEpoch Start { get; private set; }

    public long EndOffset { get; private set; }

    /// <summary>The epoch of the last record, the snapshot's when there is none.</summary>
    public LeaderEpoch LastEpoch => _epochs.Count > 0 ? _epochs[^1].Epoch : Start.Epoch;

    /// <summary>The end of the log and the epoch of its last record, which elections compare.</summary>
    public OffsetAndEpoch End => new(EndOffset, LastEpoch);

    /// <summary>The log end offset and epoch before this log lost records; null once no records are missing.</summary>
    public OffsetAndEpoch? LostEnd { get; private set; }

    /// <summary>
    /// Returns the largest epoch up to <paramref name="epoch"/>, with its end offset: the start of the next epoch, or the log end offset
    /// (KIP-101). Returns the log start if there is no such epoch.
    /// </summary>
    public OffsetAndEpoch EndOf(LeaderEpoch epoch)
    {
        if (_epochs.Count == 0 || epoch >= _epochs[^1].Epoch)
            return End;
        return epoch < _epochs[0].Epoch ? Start : LeaderEpochHistory.EndOffsetFor(CollectionsMarshal.AsSpan(_epochs), epoch, EndOffset);
    }

    /// <summary>The epoch of the record before the offset.</summary>
    public LeaderEpoch EpochBefore(long endOffset)
    {
        var last = _epochs.FindLastIndex(start => start.StartOffset < endOffset);
        return last < 0 ? Start.Epoch : _epochs[last].Epoch;
    }

    public void Append(LeaderEpoch epoch, long endOffset)
    {
        Invariant.Check(epoch >= LastEpoch && endOffset > EndOffset);
        Note(epoch, EndOffset);
        EndOffset = endOffset;
        ForgetLossIfRepaired();
    }

    public void TruncateTo(long endOffset)
    {
        Invariant.Check(endOffset >= Start.Offset && endOffset <= EndOffset);
        EndOffset = endOffset;
        _epochs.RemoveAll(start => start.StartOffset >= endOffset);
    }

    /// <summary>Resets the outline after a snapshot has replaced the whole log.</summary>
    public void RestartAfter(OffsetAndEpoch snapshot)
    {
        _epochs.Clear();
        Start = snapshot;
        EndOffset = snapshot.Offset;
        ForgetLossIfRepaired();
    }

    /// <summary>Advances the log start after the records that a snapshot covers were deleted.</summary>
    public void ForgetBelow(OffsetAndEpoch snapshot)
    {
        Invariant.Check(snapshot.Offset >= Start.Offset && snapshot.Offset <= EndOffset);
        Start = snapshot;
        // The epoch that continues across the snapshot's end begins there now.
        var gone = _epochs.FindLastIndex(start => start.StartOffset <= snapshot.Offset);
        if (gone < 0)
            return;
        var epoch = _epochs[gone].Epoch;
        _epochs.RemoveRange(0, gone + 1);
        var nextStart = _epochs.Count > 0 ? _epochs[0].StartOffset : EndOffset;
        if (snapshot.Offset < nextStart)
            _epochs.Insert(0, new EpochStart(epoch, snapshot.Offset));
    }

    private void ForgetLossIfRepaired()
    {
        if (LostEnd is { } lost && End.Reaches(lost))
            LostEnd = null;
    }

    private void Note(LeaderEpoch epoch, long startOffset)
    {
        if (_epochs.Count > 0 && _epochs[^1].Epoch == epoch)
            return;
        Invariant.Check(_epochs.Count == 0 || (_epochs[^1].Epoch < epoch && _epochs[^1].StartOffset <= startOffset));
        _epochs.Add(new EpochStart(epoch, startOffset));
    }
}
