using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// Implements Raft log replication: sends and handles Fetch requests, and advances the high watermark (KIP-595, KIP-630).
/// </summary>
internal sealed class FetchProtocol(QuorumState state)
{
    private int? _lastChoice;

    public void OnFetchRequest(RaftFetchRequest request, long monotonicMs)
    {
        state.Learn(request.Epoch, NodeId.None, monotonicMs);
        if (state.Role is not LeaderRole leader)
            Answer(request, ErrorCode.NotLeaderOrFollower);
        else if (request.Epoch < state.Epoch)
            Answer(request, ErrorCode.FencedLeaderEpoch);
        else
            Serve(leader, request, monotonicMs);
    }

    private void Serve(LeaderRole leader, RaftFetchRequest request, long monotonicMs)
    {
        // Brokers that only consume the log have no replica id.
        var progress = request.From.Id == NodeId.None ? null : leader.GetOrAdd(request.From);
        progress?.OnContact(monotonicMs);
        var divergence = state.Rules.DivergenceOf(state.Log.EndOf(request.End.Epoch), request.End);
        if (request.End.Offset < state.Log.Start.Offset || (divergence == state.Log.Start && state.Log.Start.Offset > 0))
        {
            // The log no longer contains the place where the two logs diverge.
            state.Send(
                ResponseTo(request, ErrorCode.None) with
                {
                    HighWatermark = ServedHighWatermark(leader),
                    Snapshot = state.Log.Start,
                }
            );
        }
        else if (divergence is { } diverging)
        {
            state.Send(ResponseTo(request, ErrorCode.None) with { HighWatermark = ServedHighWatermark(leader), Diverging = diverging });
        }
        else
        {
            progress?.OnFetch(request.End.Offset, state.Log.EndOffset, monotonicMs);
            Commit(leader);
            var readFrom = request.End.Offset < state.Log.EndOffset ? request.End.Offset : (long?)null;
            state.Send(ResponseTo(request, ErrorCode.None) with { HighWatermark = ServedHighWatermark(leader), ReadFrom = readFrom });
        }

        ExtendLeadership(leader, monotonicMs);
    }

    /// <summary>
    /// Returns the high watermark that the leader tells others. It is -1 until a new leader has committed a record of its epoch: its own
    /// high watermark may be behind that of the previous leader.
    /// </summary>
    private long ServedHighWatermark(LeaderRole leader) =>
        state.Rules.IncludesCurrentEpoch(state.HighWatermark, leader.EpochStartOffset) ? state.HighWatermark : -1;

    private RaftFetchResponse ResponseTo(RaftFetchRequest request, ErrorCode error) =>
        new(state.Self, request.From, request.RequestId, error, state.Epoch, state.KnownLeader);

    private void Answer(RaftFetchRequest request, ErrorCode error) => state.Send(ResponseTo(request, error));

    /// <summary>Moves the deadline by which the leader must hear from a majority, itself included, or resign.</summary>
    public void ExtendLeadership(LeaderRole leader, long monotonicMs)
    {
        // Fetches that waited in a socket while this process was paused must not revive an expired leadership.
        if (monotonicMs > leader.CheckQuorumDeadlineMs)
            return;
        var voters = state.Voters;
        var majorityContactMs = voters
            .Keys.Select(voter => voter.Id == state.Self.Id ? monotonicMs : leader.FindVoter(voter)?.LastFetchMs ?? ReplicaProgress.Never)
            .OrderDescending()
            .ElementAt(voters.MajorityCount - 1);
        if (majorityContactMs != ReplicaProgress.Never)
            leader.CheckQuorumDeadlineMs = Math.Max(leader.CheckQuorumDeadlineMs, majorityContactMs + state.Options.CheckQuorumTimeoutMs);
    }

    /// <summary>Advances the high watermark to the offset that a majority of the voters has replicated.</summary>
    public void Commit(LeaderRole leader)
    {
        var voters = state.Voters;
        var ends = voters.Keys.Select(voter => EndOffsetOf(leader, voter)).ToList();
        var offset = state.Rules.MajorityOffset(ends, voters.MajorityCount);
        if (state.Rules.IncludesCurrentEpoch(offset, leader.EpochStartOffset))
            state.AdvanceHighWatermark(offset);
    }

    private long EndOffsetOf(LeaderRole leader, ReplicaKey voter)
    {
        if (voter.Matches(state.Self))
            return state.Rules.OwnEndOffset(state.FlushedOffset, state.Log.EndOffset);
        // Only the log on the disk that the voter votes with counts, not one on another disk of the same node.
        return leader.FindVoter(voter)?.EndOffset ?? -1;
    }

    /// <summary>Fetches the records after this log's end from the leader.</summary>
    public void Fetch(FollowerRole follower, long monotonicMs) =>
        Send(
            follower.Fetch,
            follower.IsLookingForLeader
                ? AnyVoter()
                : new ReplicaKey(follower.Leader, state.Voters.Find(follower.Leader)?.Key.DirectoryId ?? Uuid.Zero),
            monotonicMs
        );

    /// <summary>Fetches from any voter to discover the leader.</summary>
    public void Fetch(UnattachedRole unattached, long monotonicMs) => Send(unattached.Fetch, AnyVoter(), monotonicMs);

    private void Send(FetchLoop loop, ReplicaKey to, long monotonicMs)
    {
        var id = state.NextRequestId();
        loop.OnSent(id, monotonicMs + state.Options.RequestTimeoutMs);
        state.Send(new RaftFetchRequest(state.Self, to, id, state.Epoch, state.Log.End, state.HighWatermark));
    }

    /// <summary>
    /// Selects the next node to query for the leader. Uses round-robin from a random start over the other voters, plus one choice left to
    /// the driver. Each unresponsive voter costs a request timeout, so purely random choices could outlast a broker's session.
    /// </summary>
    private ReplicaKey AnyVoter()
    {
        List<ReplicaKey> others = [.. state.Voters.Keys.Where(voter => voter.Id != state.Self.Id)];
        var choice = _lastChoice is { } last ? (last + 1) % (others.Count + 1) : state.NextRandom(others.Count + 1);
        _lastChoice = choice;
        return choice < others.Count ? others[choice] : ReplicaKey.None;
    }

    public void OnFetchResponse(RaftFetchResponse response, long monotonicMs)
    {
        if (state.Learn(response.Epoch, response.Leader, monotonicMs))
            return;
        var loop = (state.Role as FollowerRole)?.Fetch ?? (state.Role as UnattachedRole)?.Fetch;
        if (loop is null || loop.RequestId != response.RequestId)
            return;
        if (
            response.Error != ErrorCode.None
            || response.Epoch != state.Epoch
            || state.Role is not FollowerRole follower
            || follower.Leader != response.From.Id
        )
        {
            loop.OnEnded(monotonicMs + state.Options.RetryBackoffMs);
            OnRefused(response, monotonicMs);
            return;
        }

        loop.OnEnded(monotonicMs);
        (follower.HasLeaderContact, follower.IsLookingForLeader) = (true, false);
        follower.FetchDeadlineMs = monotonicMs + state.Options.FetchTimeoutMs;
        if (!TryApply(follower, response))
            loop.OnEnded(monotonicMs + state.Options.RetryBackoffMs);
    }

    private void OnRefused(RaftFetchResponse response, long monotonicMs)
    {
        if (state.Role is not FollowerRole follower || response.Epoch != state.Epoch)
            return;
        if (response.From.Id == follower.Leader)
            OnLeaderLost(follower, state.BackoffDeadline(monotonicMs));
        else if (response.Leader == follower.Leader)
            follower.IsLookingForLeader = false;
    }

    /// <summary>Brings the follower's election deadline forward after the leader has resigned or failed.</summary>
    private static void OnLeaderLost(FollowerRole follower, long campaignAtMs)
    {
        follower.HasLeaderContact = false;
        follower.FetchDeadlineMs = Math.Min(follower.FetchDeadlineMs, campaignAtMs);
    }

    /// <summary>
    /// Applies a fetch response: installs a snapshot, truncates or appends. Returns false if a batch has an invalid leader epoch.
    /// </summary>
    private bool TryApply(FollowerRole follower, RaftFetchResponse response)
    {
        if (response.Snapshot is { } snapshot)
        {
            follower.InstallingSnapshot = snapshot;
            state.Emit(new RaftOutput.InstallSnapshot(follower.Leader, snapshot));
            return true;
        }

        if (response.Diverging is { } diverging)
        {
            // The rest may still diverge from the leader's log; the next fetch will show. So the high watermark stays as it is.
            Truncate(state.Rules.TruncationOffset(state.Log.EndOf(diverging.Epoch), diverging));
            return true;
        }

        List<RaftBatch> batches = [.. ValidBatches(response.Batches)];
        if (batches.Count > 0)
            Append(batches);
        if (batches.Count == response.Batches.Count)
            state.AdvanceHighWatermark(response.HighWatermark);
        return batches.Count == response.Batches.Count;
    }

    /// <summary>
    /// Returns the batches before the first one with an invalid leader epoch. No checksum covers that field, so disk corruption may change
    /// it. A batch that cannot start an epoch is repaired by inheriting the previous batch's epoch.
    /// </summary>
    private IEnumerable<RaftBatch> ValidBatches(IReadOnlyList<RaftBatch> batches)
    {
        var latest = state.Log.LastEpoch;
        foreach (var batch in batches)
        {
            var epoch = batch.MayBeginEpoch || latest == LeaderEpoch.None ? batch.Epoch : latest;
            if (epoch < latest || epoch > state.Epoch)
                yield break;
            latest = epoch;
            yield return epoch == batch.Epoch ? batch : batch with { Epoch = epoch };
        }
    }

    private void Truncate(long endOffset)
    {
        Invariant.Check(endOffset >= state.HighWatermark);
        endOffset = Math.Max(endOffset, state.Log.Start.Offset);
        state.Log.TruncateTo(endOffset);
        state.VoterHistory.TruncateTo(endOffset);
        state.FlushedOffset = Math.Min(state.FlushedOffset, endOffset);
        state.Emit(new RaftOutput.TruncateLog(endOffset, state.Log.LastEpoch));
    }

    private void Append(IReadOnlyList<RaftBatch> batches)
    {
        foreach (var batch in batches)
        {
            Invariant.Check(batch.BaseOffset == state.Log.EndOffset);
            state.Log.Append(batch.Epoch, batch.LastOffset + 1);
            if (batch.Voters is { } voters)
                state.VoterHistory.Add(voters.Offset, voters.Set);
        }

        state.Emit(new RaftOutput.AppendBatches(batches));
        // The next fetch acknowledges them.
        state.Emit(new RaftOutput.FlushLog());
    }

    /// <summary>Handles a failed connection to a node, which lets a follower detect a dead leader long before the fetch timeout.</summary>
    public void OnUnreachable(NodeId node, long monotonicMs)
    {
        switch (state.Role)
        {
            case FollowerRole follower when follower.Leader == node:
                OnLeaderLost(follower, monotonicMs + state.Options.UnreachableGraceMs + state.NextRandom(state.Options.UnreachableGraceMs));
                follower.Fetch.OnEnded(monotonicMs + state.Options.RetryBackoffMs);
                break;
            case FollowerRole { IsLookingForLeader: true } follower:
                follower.Fetch.OnEnded(monotonicMs + state.Options.RetryBackoffMs);
                break;
            case UnattachedRole unattached:
                unattached.Fetch.OnEnded(monotonicMs + state.Options.RetryBackoffMs);
                break;
        }
    }
}
