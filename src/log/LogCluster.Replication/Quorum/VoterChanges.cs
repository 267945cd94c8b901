using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter on the leader (KIP-853): one voter at a time, and the next change only after the
/// previous one is committed. Also the upgrade to kraft.version 1, which writes the configured voters into the log.
/// </summary>
internal sealed class VoterChanges(QuorumState state)
{
    /// <summary>The time within which a replica must have fetched and caught up to become a voter.</summary>
    private int ActiveMs => state.Options.FetchTimeoutMs;

    /// <summary>
    /// Adds a voter; the change takes effect as soon as it is appended. Errors: NOT_LEADER_OR_FOLLOWER, DUPLICATE_VOTER, and the retriable
    /// REQUEST_TIMED_OUT while another change is uncommitted or the replica has not caught up.
    /// </summary>
    public ErrorCode TryAdd(Voter voter, long monotonicMs)
    {
        if (Check() is var error and not ErrorCode.None)
            return error;
        if (state.Voters.TryAdd(voter) is not { } added)
            return ErrorCode.DuplicateVoter;
        var leader = (LeaderRole)state.Role;
        if (
            leader.Find(voter.Key) is not { } progress
            || monotonicMs - progress.LastFetchMs > ActiveMs
            || monotonicMs - progress.LastCaughtUpMs > ActiveMs
        )
            return ErrorCode.RequestTimedOut;
        Append(added);
        return ErrorCode.None;
    }

    /// <summary>
    /// Begins to remove a voter, with the errors of <see cref="TryAdd"/> and VOTER_NOT_FOUND. The leader may remove itself; it resigns when
    /// that is committed.
    /// </summary>
    public ErrorCode TryRemove(ReplicaKey key)
    {
        if (Check() is var error and not ErrorCode.None)
            return error;
        if (state.Voters.TryRemove(key) is not { } left)
            return ErrorCode.VoterNotFound;
        Append(left);
        return ErrorCode.None;
    }

    /// <summary>
    /// Changes the endpoints or versions of a voter. Returns the errors of <see cref="TryRemove"/>, and INVALID_REQUEST, as in Kafka, for a
    /// voter that does not support the current kraft.version. Under kraft.version 0 nothing is written: the leader remembers the voter for
    /// <see cref="TryUpgrade"/>.
    /// </summary>
    public ErrorCode TryUpdate(Voter voter)
    {
        if (Check() is var error and not ErrorCode.None)
            return error;
        if (state.Voters.KRaftVersion < voter.KRaftVersionMin || state.Voters.KRaftVersion > voter.KRaftVersionMax)
            return ErrorCode.InvalidRequest;
        if (state.Voters.TryUpdate(voter) is not { } updated)
            return ErrorCode.VoterNotFound;
        if (state.Voters.KRaftVersion == 0)
            ((LeaderRole)state.Role).ReportedVoters[voter.Key.Id] = voter;
        else if (!updated.Equals(state.Voters))
            Append(updated);
        return ErrorCode.None;
    }

    /// <summary>
    /// Upgrades from kraft.version 0 to 1: writes the version and the voters into the log, in one batch. The voters are the same nodes, now
    /// with directory ids, so a majority of one set is a majority of the other. Returns the errors of <see cref="TryAdd"/>, and
    /// INVALID_UPDATE_VERSION while a voter has not reported to this leader, or does not support the version. With
    /// <paramref name="isDryRun"/> it only checks.
    /// </summary>
    /// <param name="self">This leader, as the voter set will describe it.</param>
    public ErrorCode TryUpgrade(Voter self, bool isDryRun)
    {
        if (Check() is var error and not ErrorCode.None)
            return error;
        if (state.Voters.KRaftVersion > 0)
            return ErrorCode.None;
        var reported = ((LeaderRole)state.Role).ReportedVoters;
        var voters = VoterSet.Of(
            state.Voters.Keys.Select(key => key.Id == self.Key.Id ? self : reported.GetValueOrDefault(key.Id)).OfType<Voter>()
        );
        if (
            voters.Count < state.Voters.Count
            || voters.KRaftVersion == 0
            || voters.Voters.Any(voter => voter.KRaftVersionMax < voters.KRaftVersion)
        )
            return ErrorCode.InvalidUpdateVersion;
        if (!isDryRun)
            Append(voters, isUpgrade: true);
        return ErrorCode.None;
    }

    private ErrorCode Check()
    {
        if (state.Role is not LeaderRole leader)
            return ErrorCode.NotLeaderOrFollower;
        return state.Rules.MayChangeVoters(state.VoterHistory.LatestOffset, state.HighWatermark, leader.EpochStartOffset)
            ? ErrorCode.None
            : ErrorCode.RequestTimedOut;
    }

    private void Append(VoterSet voters, bool isUpgrade = false)
    {
        var end = state.Log.EndOffset + (isUpgrade ? 2 : 1);
        state.VoterHistory.Add(end - 1, voters);
        state.Emit(new RaftOutput.AppendVoters(state.Epoch, voters, isUpgrade));
        state.Log.Append(state.Epoch, end);
        state.Emit(new RaftOutput.FlushLog());
    }
}
