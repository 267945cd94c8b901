using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Simulation.Quorum;

/// <summary>
/// Compares the replicas from outside: an epoch has one leader, which has the whole committed log; the committed log never changes; and
/// images at equal offsets are equal.
/// </summary>
internal sealed class QuorumChecker
{
    private readonly SortedDictionary<int, ReplicaKey> _leaders = [];

    // The hash of the image at every committed offset; index 0 is the empty log.
    private readonly List<ulong> _committed = [0];

    // The epoch in which each offset was first committed.
    private readonly List<LeaderEpoch> _committedIn = [LeaderEpoch.None];

    public long CommittedOffset => _committed.Count - 1;

    public int LeaderCount => _leaders.Count;

    public void OnLeader(ReplicaKey replica, LeaderEpoch epoch, QuorumDisk disk)
    {
        if (!_leaders.TryAdd(epoch.Value, replica) && _leaders[epoch.Value] != replica)
            throw new SimulationException($"epoch {epoch} has two leaders, {_leaders[epoch.Value]} and {replica}");
        // A leader may learn of its election when others are in later epochs. It must have everything that was committed before its own
        // epoch.
        var known = _committedIn.FindLastIndex(committedIn => committedIn < epoch);
        if (disk.EndOffset < known)
            throw new SimulationException($"leader {replica} of epoch {epoch} ends at {disk.EndOffset}, but {known} was committed before");
        CheckAgreement(replica, disk, known);
    }

    public void OnHighWatermark(ReplicaKey replica, LeaderEpoch epoch, QuorumDisk disk, long before, long offset)
    {
        if (offset < before)
            throw new SimulationException($"the high watermark of {replica} went back from {before} to {offset}");
        for (var at = Math.Max(CommittedOffset + 1, disk.SnapshotId.Offset); at <= offset; at++)
        {
            if (at != _committed.Count)
                throw new SimulationException($"{replica} has a snapshot at {at}, which no replica committed");
            if (at - 1 >= disk.SnapshotId.Offset && disk.HashAt(at - 1) != _committed[^1])
                throw new SimulationException($"{replica} commits offset {at} of a log that differs from the committed one");
            _committed.Add(disk.HashAt(at));
            _committedIn.Add(epoch);
        }

        CheckAgreement(replica, disk, offset);
    }

    /// <summary>
    /// A replica in an older epoch may truncate records that others committed in a later one: it was not part of that majority.
    /// </summary>
    public void OnTruncate(ReplicaKey replica, LeaderEpoch epoch, QuorumDisk disk, long endOffset)
    {
        var end = Math.Min(disk.EndOffset, _committedIn.FindLastIndex(committedIn => committedIn <= epoch));
        if (endOffset < end && disk.HashAt(end) == _committed[(int)end])
            throw new SimulationException($"{replica} truncates committed records from {endOffset}");
    }

    private void CheckAgreement(ReplicaKey replica, QuorumDisk disk, long offset)
    {
        if (offset >= disk.SnapshotId.Offset && offset < _committed.Count && disk.HashAt(offset) != _committed[(int)offset])
            throw new SimulationException($"the image of {replica} at {offset} differs from the committed one");
    }

    /// <summary>At the end all replicas must have the whole committed log.</summary>
    public void CheckEnd(ReplicaKey replica, QuorumDisk disk)
    {
        if (disk.EndOffset < CommittedOffset)
            throw new SimulationException($"{replica} did not catch up: it ends at {disk.EndOffset}, {CommittedOffset} is committed");
        CheckAgreement(replica, disk, CommittedOffset);
    }
}
