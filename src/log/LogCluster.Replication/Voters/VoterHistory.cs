using LogCluster.Core;

namespace LogCluster.Replication.Voters;

/// <summary>
/// The voter sets in a log, with the offsets of their records. A set is in effect as soon as it is in the log, committed or not (KIP-853);
/// truncation undoes it. Before the first record, the set of the snapshot or of the configuration is in effect.
/// </summary>
/// <param name="configured">The configured voter set, which applies until the log or a snapshot contains one.</param>
/// <param name="ofSnapshot">The set of the snapshot that the log starts after; null when it has none.</param>
public sealed class VoterHistory(VoterSet configured, VoterSet? ofSnapshot = null)
{
    private readonly List<(long Offset, VoterSet Voters)> _sets = [];
    private VoterSet? _recorded = ofSnapshot;

    private VoterSet Initial => _recorded ?? configured;

    public VoterSet Latest => _sets.Count > 0 ? _sets[^1].Voters : Initial;

    /// <summary>The offset of the record with <see cref="Latest"/>; -1 when it is not from the log.</summary>
    public long LatestOffset => _sets.Count > 0 ? _sets[^1].Offset : -1;

    /// <summary>The set that <see cref="Latest"/> replaced.</summary>
    public VoterSet Previous => _sets.Count > 1 ? _sets[^2].Voters : Initial;

    /// <summary>The set in effect for a log that ends at <paramref name="endOffset"/>.</summary>
    public VoterSet At(long endOffset) => RecordedAt(endOffset) ?? configured;

    /// <summary>Returns the voter set that a snapshot at this offset must contain; null under kraft.version 0.</summary>
    public VoterSet? RecordedAt(long endOffset)
    {
        var index = _sets.FindLastIndex(set => set.Offset < endOffset);
        return index < 0 ? _recorded : _sets[index].Voters;
    }

    public void Add(long offset, VoterSet voters)
    {
        Invariant.Check(offset > LatestOffset);
        _sets.Add((offset, voters));
    }

    /// <summary>Removes the sets of truncated records.</summary>
    public void TruncateTo(long endOffset) => _sets.RemoveAll(set => set.Offset >= endOffset);

    /// <summary>Forgets the offsets of sets below <paramref name="offset"/>, which cannot be truncated any more.</summary>
    public void ForgetBelow(long offset)
    {
        _recorded = RecordedAt(offset);
        _sets.RemoveAll(set => set.Offset < offset);
    }

    /// <summary>Resets the history to the voter set of a snapshot that has replaced the log.</summary>
    public void Restart(VoterSet? voters)
    {
        _sets.Clear();
        _recorded = voters;
    }
}
