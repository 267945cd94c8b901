using LogCluster.Core;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Simulation.Quorum;

/// <summary>
/// The disk of a quorum replica: election state, a snapshot, and the records after it, one in each batch. A crash loses unflushed records.
/// <see cref="HashAt"/> stands for the image of a state machine at an offset.
/// </summary>
internal sealed class QuorumDisk(Uuid directoryId, VoterSet initialVoters)
{
    private readonly List<QuorumRecord> _records = [];
    private (OffsetAndEpoch Id, ulong Hash, VoterSet Voters) _snapshot = (new OffsetAndEpoch(0, LeaderEpoch.None), 0, initialVoters);
    private long _flushedOffset;

    /// <summary>Where the log ended when it was last flushed, although a lost log ends earlier.</summary>
    private OffsetAndEpoch _flushedEnd = new(0, LeaderEpoch.None);

    public Uuid DirectoryId { get; } = directoryId;

    public ElectionState Election { get; set; } = ElectionState.Initial;

    public OffsetAndEpoch SnapshotId => _snapshot.Id;

    public VoterSet SnapshotVoters => _snapshot.Voters;

    public long EndOffset => _snapshot.Id.Offset + _records.Count;

    public int RecordCount => _records.Count;

    private OffsetAndEpoch End => new(EndOffset, EpochBefore(EndOffset));

    public bool HasLostRecords => !End.Reaches(_flushedEnd);

    /// <summary>A hash of all records below the offset, which must not be before the snapshot.</summary>
    public ulong HashAt(long offset) =>
        offset == _snapshot.Id.Offset ? _snapshot.Hash : _records[(int)(offset - _snapshot.Id.Offset) - 1].Hash;

    public LeaderEpoch EpochBefore(long offset) =>
        offset == _snapshot.Id.Offset ? _snapshot.Id.Epoch : _records[(int)(offset - _snapshot.Id.Offset) - 1].Epoch;

    public void Append(LeaderEpoch epoch, long value, VoterSet? voters)
    {
        var hash = Mix(Mix(HashAt(EndOffset), (ulong)epoch.Value), (ulong)value);
        _records.Add(new QuorumRecord(epoch, value, hash, voters));
    }

    private static ulong Mix(ulong hash, ulong value) => unchecked(((hash ^ value) * 1099511628211) ^ (hash >> 29));

    public void TruncateTo(long endOffset)
    {
        var hadLost = HasLostRecords;
        _records.RemoveRange((int)(endOffset - _snapshot.Id.Offset), (int)(EndOffset - endOffset));
        _flushedOffset = Math.Min(_flushedOffset, endOffset);
        if (!hadLost && HasLostRecords)
            _flushedEnd = End;
    }

    public long Flush()
    {
        if (!HasLostRecords)
            _flushedEnd = End;
        return _flushedOffset = EndOffset;
    }

    /// <summary>The files of the log are gone; those of the snapshot, the votes and the end of the log are still there.</summary>
    public void LoseLog()
    {
        _records.Clear();
        _flushedOffset = _snapshot.Id.Offset;
    }

    public void LoseUnflushed()
    {
        if (_flushedOffset < EndOffset)
            TruncateTo(Math.Max(_flushedOffset, _snapshot.Id.Offset));
    }

    public List<RaftBatch> Read(long offset, int recordsMax)
    {
        var batches = new List<RaftBatch>();
        for (var at = offset; at < EndOffset && batches.Count < recordsMax; at++)
        {
            var record = _records[(int)(at - _snapshot.Id.Offset)];
            (long, VoterSet)? voters = record.Voters is null ? null : (at, record.Voters);
            batches.Add(new RaftBatch(at, at, record.Epoch, BitConverter.GetBytes(record.Value), voters));
        }

        return batches;
    }

    /// <summary>Replaces all records below the offset by a snapshot.</summary>
    public void TakeSnapshot(long offset)
    {
        var snapshot = (new OffsetAndEpoch(offset, EpochBefore(offset)), HashAt(offset), VotersAt(offset));
        _records.RemoveRange(0, (int)(offset - _snapshot.Id.Offset));
        _snapshot = snapshot;
        _flushedOffset = Math.Max(_flushedOffset, offset);
    }

    /// <summary>Replaces everything by the snapshot of another replica.</summary>
    public void Install(QuorumDisk other)
    {
        var hadLost = HasLostRecords;
        _records.Clear();
        _snapshot = other._snapshot;
        _flushedOffset = _snapshot.Id.Offset;
        if (!hadLost || !HasLostRecords)
            _flushedEnd = End;
    }

    private VoterSet VotersAt(long offset) =>
        _records.Take((int)(offset - _snapshot.Id.Offset)).LastOrDefault(record => record.Voters is not null)?.Voters ?? _snapshot.Voters;

    public LogOutline Outline() =>
        new(
            _snapshot.Id,
            _records.Select((record, index) => (record.Epoch, _snapshot.Id.Offset + index)).DistinctBy(start => start.Epoch),
            EndOffset,
            _flushedEnd
        );

    public VoterHistory Voters()
    {
        var history = new VoterHistory(_snapshot.Voters);
        for (var i = 0; i < _records.Count; i++)
        {
            if (_records[i].Voters is { } voters)
                history.Add(_snapshot.Id.Offset + i, voters);
        }

        return history;
    }

    private sealed record QuorumRecord(LeaderEpoch Epoch, long Value, ulong Hash, VoterSet? Voters);
}
