using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// Implements Raft leader election: sends and handles Vote, BeginQuorumEpoch and EndQuorumEpoch (KIP-595, KIP-853, KIP-996).
/// </summary>
internal sealed class ElectionProtocol(QuorumState state)
{
    /// <summary>
    /// Starts a campaign with a pre-vote, so that a voter that was cut off does not disturb the others when it comes back.
    /// </summary>
    public void Campaign(long monotonicMs)
    {
        state.BecomeProspective(monotonicMs);
        RequestVotes(monotonicMs);
    }

    private void RequestVotes(long monotonicMs)
    {
        var campaign = (CampaignRole)state.Role;
        campaign.Record(state.Self.Id, isGranted: true);
        foreach (var voter in campaign.Voters.Keys.Where(voter => voter.Id != state.Self.Id))
            state.Send(new RaftVoteRequest(state.Self, voter, state.NextRequestId(), state.Epoch, state.Log.End, campaign.IsPreVote));
        Decide(campaign, monotonicMs);
    }

    private void Decide(CampaignRole campaign, long monotonicMs)
    {
        if (state.Rules.IsElected(campaign))
        {
            if (campaign.IsPreVote)
            {
                state.BecomeCandidate(monotonicMs);
                RequestVotes(monotonicMs);
            }
            else
            {
                state.BecomeLeader(campaign.Granting, monotonicMs).CheckQuorumDeadlineMs = monotonicMs + state.Options.CheckQuorumTimeoutMs;
            }
        }
        else if (campaign.RejectedCount > campaign.Voters.Count - campaign.Voters.MajorityCount)
        {
            Lose(campaign, monotonicMs);
        }
    }

    /// <summary>Ends a campaign that can no longer win a majority, or has timed out.</summary>
    public void Lose(CampaignRole campaign, long monotonicMs)
    {
        if (!campaign.IsPreVote)
            state.LoseElection(monotonicMs);
        else if (state.Election.Leader != NodeId.None && state.Election.Leader != state.Self.Id)
            state.BecomeFollower(state.Epoch, state.Election.Leader, monotonicMs);
        else if (state.Election.Leader == state.Self.Id)
            state.BecomeResigned([], monotonicMs);
        else
            state.BecomeUnattached(state.Epoch, monotonicMs);
    }

    public void OnVoteRequest(RaftVoteRequest request, long monotonicMs)
    {
        if (!state.Rules.IsAddressee(request.To, state.Self))
        {
            Answer(request, ErrorCode.InvalidVoterKey, isGranted: false);
            return;
        }

        if (request.Epoch < state.Epoch)
        {
            Answer(request, ErrorCode.FencedLeaderEpoch, isGranted: false);
            return;
        }

        if (request.Epoch > state.Epoch)
            state.BecomeUnattached(request.Epoch, monotonicMs);
        var granted =
            state.Rules.IsUpToDate(request.End, state.Rules.LostEnd(state.Log) ?? state.Log.End)
            && (request.IsPreVote ? WouldGrantVote() : state.Rules.MayGrantVote(state.Election, request.From));
        if (granted && !request.IsPreVote)
            GrantVote(request.From, monotonicMs);
        Answer(request, ErrorCode.None, granted);
    }

    /// <summary>
    /// Returns whether the current role may grant a pre-vote. A leader, or a follower in contact with its leader, may not (KIP-996).
    /// </summary>
    private bool WouldGrantVote() =>
        state.Role switch
        {
            LeaderRole => false,
            FollowerRole follower => !follower.HasLeaderContact,
            _ => true,
        };

    private void GrantVote(ReplicaKey candidate, long monotonicMs)
    {
        if (state.Election.VotedFor == candidate.Id && state.Role is UnattachedRole or CampaignRole { IsPreVote: false })
            return;
        if (state.Election.Leader == NodeId.None)
            state.Vote(candidate, monotonicMs);
    }

    private void Answer(RaftVoteRequest request, ErrorCode error, bool isGranted) =>
        state.Send(
            new RaftVoteResponse(
                state.Self,
                request.From,
                request.RequestId,
                error,
                state.Epoch,
                state.KnownLeader,
                isGranted,
                request.IsPreVote
            )
        );

    public void OnVoteResponse(RaftVoteResponse response, long monotonicMs)
    {
        if (state.Learn(response.Epoch, response.Leader, monotonicMs) || state.Role is not CampaignRole campaign)
            return;
        if (response.Epoch != state.Epoch || response.IsPreVote != campaign.IsPreVote)
            return;
        campaign.Record(response.From.Id, response.IsGranted);
        Decide(campaign, monotonicMs);
    }

    /// <summary>Announces the new leader to voters that have not fetched in this epoch.</summary>
    public void AnnounceEpoch(LeaderRole leader, long monotonicMs)
    {
        var unaware = state
            .Voters.Keys.Where(voter => voter.Id != state.Self.Id && leader.FindVoter(voter) is not { HasFetched: true })
            .ToList();
        foreach (var voter in unaware)
            state.Send(new BeginEpochRequest(state.Self, voter, state.NextRequestId(), state.Epoch));
        leader.NextBeginEpochMs = unaware.Count == 0 ? long.MaxValue : monotonicMs + (state.Options.FetchTimeoutMs / 2);
    }

    public void OnBeginEpoch(BeginEpochRequest request, long monotonicMs)
    {
        var error =
            !state.Rules.IsAddressee(request.To, state.Self) ? ErrorCode.InvalidVoterKey
            : request.Epoch < state.Epoch ? ErrorCode.FencedLeaderEpoch
            : request.Epoch == state.Epoch && state.Election.Leader != NodeId.None && state.Election.Leader != request.From.Id
                ? ErrorCode.InvalidRequest
            : ErrorCode.None;
        if (error == ErrorCode.None)
            state.Learn(request.Epoch, request.From.Id, monotonicMs);
        state.Send(new BeginEpochResponse(state.Self, request.From, request.RequestId, error, state.Epoch, state.KnownLeader));
    }

    /// <summary>Resigns, and names the voters as successors, the one with the longest log first.</summary>
    public void Resign(LeaderRole leader, long monotonicMs)
    {
        List<ReplicaKey> successors =
        [
            .. state
                .Voters.Keys.Where(voter => voter.Id != state.Self.Id)
                .OrderByDescending(voter => leader.FindVoter(voter)?.EndOffset ?? -1)
                .ThenBy(voter => voter.Id),
        ];
        state.BecomeResigned(successors, monotonicMs);
        foreach (var voter in successors)
            state.Send(new EndEpochRequest(state.Self, voter, state.NextRequestId(), state.Epoch, successors));
    }

    public void OnEndEpoch(EndEpochRequest request, long monotonicMs)
    {
        if (request.Epoch >= state.Epoch)
        {
            state.Learn(request.Epoch, request.From.Id, monotonicMs);
            if (state.Role is FollowerRole follower && follower.Leader == request.From.Id && state.MayCampaign)
                Succeed(follower, request.Successors, monotonicMs);
        }

        var error = request.Epoch < state.Epoch ? ErrorCode.FencedLeaderEpoch : ErrorCode.None;
        state.Send(new EndEpochResponse(state.Self, request.From, request.RequestId, error, state.Epoch, state.KnownLeader));
    }

    /// <summary>
    /// Schedules this voter's campaign after the leader resigns. The first successor starts immediately, and the others after increasing
    /// delays.
    /// </summary>
    private void Succeed(FollowerRole follower, IReadOnlyList<ReplicaKey> successors, long monotonicMs)
    {
        follower.HasLeaderContact = false;
        var place = Math.Max(0, successors.ToList().FindIndex(successor => successor.Matches(state.Self)));
        if (place == 0)
            Campaign(monotonicMs);
        else
            follower.FetchDeadlineMs = Math.Min(
                follower.FetchDeadlineMs,
                monotonicMs + Math.Min(place * state.Options.ElectionBackoffMaxMs / 4, state.Options.ElectionBackoffMaxMs)
            );
    }
}
