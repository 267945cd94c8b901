using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>Vote, BeginQuorumEpoch and EndQuorumEpoch, both sides (KIP-595, KIP-853, KIP-996).</summary>
internal sealed class ElectionProtocol(QuorumState state)
{
    /// <summary>
    /// Starts a campaign with a pre-vote, so that a voter that was cut off does not disturb the others when it comes back.
    /// </summary>
    public void Campaign(long nowMs)
    {
        state.BecomeProspective(nowMs);
        RequestVotes(nowMs);
    }

    private void RequestVotes(long nowMs)
    {
        var campaign = (CampaignRole)state.Role;
        campaign.Record(state.Self.Id, isGranted: true);
        foreach (var voter in campaign.Voters.Keys.Where(voter => voter.Id != state.Self.Id))
            state.Send(new RaftVoteRequest(state.Self, voter, state.NextRequestId(), state.Epoch, state.Log.End, campaign.IsPreVote));
        Decide(campaign, nowMs);
    }

    private void Decide(CampaignRole campaign, long nowMs)
    {
        if (state.Rules.IsElected(campaign))
        {
            if (campaign.IsPreVote)
            {
                state.BecomeCandidate(nowMs);
                RequestVotes(nowMs);
            }
            else
            {
                state.BecomeLeader(campaign.Granting, nowMs).CheckQuorumDeadlineMs = nowMs + state.Options.CheckQuorumTimeoutMs;
            }
        }
        else if (campaign.RejectedCount > campaign.Voters.Count - campaign.Voters.MajorityCount)
        {
            Lose(campaign, nowMs);
        }
    }

    /// <summary>A majority is out of reach, or did not answer in time.</summary>
    public void Lose(CampaignRole campaign, long nowMs)
    {
        if (!campaign.IsPreVote)
            state.LoseElection(nowMs);
        else if (state.Election.Leader != NodeId.None && state.Election.Leader != state.Self.Id)
            state.BecomeFollower(state.Epoch, state.Election.Leader, nowMs);
        else if (state.Election.Leader == state.Self.Id)
            state.BecomeResigned([], nowMs);
        else
            state.BecomeUnattached(state.Epoch, nowMs);
    }

    public void OnVoteRequest(RaftVoteRequest request, long nowMs)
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
            state.BecomeUnattached(request.Epoch, nowMs);
        var granted =
            state.Rules.IsUpToDate(request.End, state.Rules.LostEnd(state.Log) ?? state.Log.End)
            && (request.IsPreVote ? WouldGrantVote() : state.Rules.IsVoteFree(state.Election, request.From));
        if (granted && !request.IsPreVote)
            GrantVote(request.From, nowMs);
        Answer(request, ErrorCode.None, granted);
    }

    /// <summary>A voter that still hears from its leader rejects pre-votes (KIP-996).</summary>
    private bool WouldGrantVote() =>
        state.Role switch
        {
            LeaderRole => false,
            FollowerRole follower => !follower.HasLeaderContact,
            _ => true,
        };

    private void GrantVote(ReplicaKey candidate, long nowMs)
    {
        if (state.Election.VotedFor == candidate.Id && state.Role is UnattachedRole or CampaignRole { IsPreVote: false })
            return;
        if (state.Election.Leader == NodeId.None)
            state.Vote(candidate, nowMs);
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

    public void OnVoteResponse(RaftVoteResponse response, long nowMs)
    {
        if (state.Learn(response.Epoch, response.Leader, nowMs) || state.Role is not CampaignRole campaign)
            return;
        if (response.Epoch != state.Epoch || response.IsPreVote != campaign.IsPreVote)
            return;
        campaign.Record(response.From.Id, response.IsGranted);
        Decide(campaign, nowMs);
    }

    /// <summary>Announces the new leader to voters that have not fetched in this epoch.</summary>
    public void AnnounceEpoch(LeaderRole leader, long nowMs)
    {
        var unaware = state
            .Voters.Keys.Where(voter => voter.Id != state.Self.Id && leader.FindVoter(voter) is not { HasFetched: true })
            .ToList();
        foreach (var voter in unaware)
            state.Send(new BeginEpochRequest(state.Self, voter, state.NextRequestId(), state.Epoch));
        leader.NextBeginEpochMs = unaware.Count == 0 ? long.MaxValue : nowMs + (state.Options.FetchTimeoutMs / 2);
    }

    public void OnBeginEpoch(BeginEpochRequest request, long nowMs)
    {
        var error =
            !state.Rules.IsAddressee(request.To, state.Self) ? ErrorCode.InvalidVoterKey
            : request.Epoch < state.Epoch ? ErrorCode.FencedLeaderEpoch
            : request.Epoch == state.Epoch && state.Election.Leader != NodeId.None && state.Election.Leader != request.From.Id
                ? ErrorCode.InvalidRequest
            : ErrorCode.None;
        if (error == ErrorCode.None)
            state.Learn(request.Epoch, request.From.Id, nowMs);
        state.Send(new BeginEpochResponse(state.Self, request.From, request.RequestId, error, state.Epoch, state.KnownLeader));
    }

    /// <summary>Resigns, and names the voters as successors, the one with the longest log first.</summary>
    public void Resign(LeaderRole leader, long nowMs)
    {
        List<ReplicaKey> successors =
        [
            .. state
                .Voters.Keys.Where(voter => voter.Id != state.Self.Id)
                .OrderByDescending(voter => leader.FindVoter(voter)?.EndOffset ?? -1)
                .ThenBy(voter => voter.Id),
        ];
        state.BecomeResigned(successors, nowMs);
        foreach (var voter in successors)
            state.Send(new EndEpochRequest(state.Self, voter, state.NextRequestId(), state.Epoch, successors));
    }

    public void OnEndEpoch(EndEpochRequest request, long nowMs)
    {
        if (request.Epoch >= state.Epoch)
        {
            state.Learn(request.Epoch, request.From.Id, nowMs);
            if (state.Role is FollowerRole follower && follower.Leader == request.From.Id && state.MayCampaign)
                Succeed(follower, request.Successors, nowMs);
        }

        var error = request.Epoch < state.Epoch ? ErrorCode.FencedLeaderEpoch : ErrorCode.None;
        state.Send(new EndEpochResponse(state.Self, request.From, request.RequestId, error, state.Epoch, state.KnownLeader));
    }

    /// <summary>The first successor campaigns at once, each of the others a little later than the one before.</summary>
    private void Succeed(FollowerRole follower, IReadOnlyList<ReplicaKey> successors, long nowMs)
    {
        follower.HasLeaderContact = false;
        var place = Math.Max(0, successors.ToList().FindIndex(successor => successor.Matches(state.Self)));
        if (place == 0)
            Campaign(nowMs);
        else
            follower.FetchDeadlineMs = Math.Min(
                follower.FetchDeadlineMs,
                nowMs + Math.Min(place * state.Options.ElectionBackoffMaxMs / 4, state.Options.ElectionBackoffMaxMs)
            );
    }
}
