using System.Diagnostics.CodeAnalysis;
using LogCluster.Core;
using LogCluster.Replication.Voters;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The state of a quorum replica, and the transitions between its roles. Every change that must survive a crash emits a
/// <see cref="RaftOutput.PersistElectionState"/> before the outputs that depend on it.
/// <code>
/// from        to          when
/// Unattached  Campaign    election timeout (voters)
/// Follower    Campaign    no response of the leader in time, or it resigned (voters)
/// Resigned    Campaign    election timeout (voters)
/// Campaign    Campaign    pre-vote won: requests votes in the next epoch
/// Campaign    Leader      votes of a majority
/// Campaign    Follower, Unattached  pre-vote lost, the epoch's leader known or not
/// Leader      Resigned    on request, without contact to a majority for too long, or no longer a voter
/// any         Follower    the leader of an epoch that is not older is known
/// any         Unattached  a later epoch is known, its leader is not
/// </code>
/// </summary>
internal sealed class QuorumState(
    ReplicaKey self,
    RaftOptions options,
    QuorumRules rules,
    LogOutline log,
    VoterHistory voters,
    ElectionState election,
    Random random
)
{
    private readonly Queue<RaftOutput> _outputs = new();

    // Starts at random, so that a late response to a request from before a restart matches none of this process.
    private long _lastRequestId = random.NextInt64(long.MaxValue / 2);

    public ReplicaKey Self { get; } = self;

    public RaftOptions Options { get; } = options;

    public QuorumRules Rules { get; } = rules;

    public LogOutline Log { get; } = log;

    public VoterHistory VoterHistory { get; } = voters;

    public VoterSet Voters => VoterHistory.Latest;

    public bool IsVoter => Voters.Contains(Self);

    /// <summary>
    /// Whether this replica may start an election. Voters may, unless they have lost records. So may a replica whose removal is not known
    /// to be committed, because it may have the only complete log. Its own vote then does not count (Ongaro's dissertation, 4.2.2).
    /// </summary>
    public bool MayCampaign =>
        Rules.LostEnd(Log) is null && (IsVoter || (VoterHistory.LatestOffset >= HighWatermark && VoterHistory.Previous.Contains(Self)));

    public ElectionState Election { get; private set; } = election;

    public LeaderEpoch Epoch => Election.Epoch;

    /// <summary>The leader that this replica reports to others; <c>NodeId.None</c> after it has resigned.</summary>
    public NodeId KnownLeader => Role is ResignedRole ? NodeId.None : Election.Leader;

    public Role Role { get; private set; } = new UnattachedRole(long.MaxValue, new FetchLoop(long.MaxValue));

    /// <summary>The offset below which all records are committed; -1 if unknown.</summary>
    public long HighWatermark { get; private set; } = -1;

    /// <summary>The offset up to which this log is flushed.</summary>
    public long FlushedOffset { get; set; } = log.EndOffset;

    public void Emit(RaftOutput output) => _outputs.Enqueue(output);

    public void Send(RaftMessage message) => _outputs.Enqueue(new RaftOutput.Send(message));

    public bool TryTakeOutput([MaybeNullWhen(false)] out RaftOutput output) => _outputs.TryDequeue(out output);

    public long NextRequestId() => ++_lastRequestId;

    /// <summary>Returns a random time for the next election, between one and two election timeouts from now.</summary>
    public long ElectionDeadline(long monotonicMs) => monotonicMs + Options.ElectionTimeoutMs + random.Next(Options.ElectionTimeoutMs + 1);

    /// <summary>Returns the end of a random backoff after a lost election, so that candidates do not collide again.</summary>
    public long BackoffDeadline(long monotonicMs) => monotonicMs + 1 + random.Next(Options.ElectionBackoffMaxMs);

    public int NextRandom(int below) => random.Next(below);

    public void BecomeUnattached(LeaderEpoch epoch, long monotonicMs)
    {
        Invariant.Check(epoch > Epoch || (epoch == Epoch && Election.Leader == NodeId.None && Role is CampaignRole or UnattachedRole));
        // Later epochs must not postpone the election timeout again and again.
        var electionDeadlineMs = Role is UnattachedRole { ElectionDeadlineMs: < long.MaxValue } before
            ? before.ElectionDeadlineMs
            : ElectionDeadline(monotonicMs);
        Enter(
            epoch > Epoch ? new ElectionState(NodeId.None, epoch, NodeId.None, Uuid.Zero) : Election,
            new UnattachedRole(electionDeadlineMs, new FetchLoop(monotonicMs))
        );
    }

    /// <summary>Votes for a candidate, and waits for another election timeout.</summary>
    public void Vote(ReplicaKey candidate, long monotonicMs)
    {
        Invariant.Check(Election.Leader == NodeId.None);
        Enter(
            Election with
            {
                VotedFor = candidate.Id,
                VotedForDirectory = candidate.DirectoryId,
            },
            new UnattachedRole(ElectionDeadline(monotonicMs), new FetchLoop(monotonicMs + Options.RetryBackoffMs))
        );
    }

    public void BecomeFollower(LeaderEpoch epoch, NodeId leader, long monotonicMs)
    {
        Invariant.Check(leader != NodeId.None && leader != Self.Id);
        Invariant.Check(epoch > Epoch || (epoch == Epoch && (Election.Leader == NodeId.None || Election.Leader == leader)));
        var (votedFor, directory) = epoch > Epoch ? (NodeId.None, Uuid.Zero) : (Election.VotedFor, Election.VotedForDirectory);
        Enter(
            new ElectionState(leader, epoch, votedFor, directory),
            new FollowerRole(leader, monotonicMs + Options.FetchTimeoutMs, monotonicMs)
        );
    }

    public void BecomeProspective(long monotonicMs)
    {
        Invariant.Check(MayCampaign && Role is not LeaderRole);
        Enter(Election, new CampaignRole(isPreVote: true, Voters, ElectionDeadline(monotonicMs)));
    }

    public void BecomeCandidate(long monotonicMs)
    {
        Invariant.Check(MayCampaign && Role is not LeaderRole);
        Enter(
            new ElectionState(NodeId.None, new LeaderEpoch(Math.Max(Epoch.Value, 0) + 1), Self.Id, Self.DirectoryId),
            new CampaignRole(isPreVote: false, Voters, ElectionDeadline(monotonicMs))
        );
    }

    /// <summary>Ends a lost election, and backs off before the next campaign.</summary>
    public void LoseElection(long monotonicMs)
    {
        Invariant.Check(Role is CampaignRole { IsPreVote: false });
        Enter(Election, new UnattachedRole(BackoffDeadline(monotonicMs), new FetchLoop(monotonicMs)));
    }

    public LeaderRole BecomeLeader(IReadOnlyList<ReplicaKey> granting, long monotonicMs)
    {
        Invariant.Check(Role is CampaignRole { IsPreVote: false });
        var leader = new LeaderRole(Log.EndOffset, monotonicMs);
        Enter(Election with { Leader = Self.Id }, leader);
        // Under kraft.version 0 the voters come from the configuration, without directory ids, and are not in the log.
        var first = Log.EndOffset == 0 && Voters.Keys.All(voter => !voter.DirectoryId.IsZero) ? Voters : null;
        Emit(new RaftOutput.AppendLeaderChange(Epoch, [.. Voters.Keys], granting, first));
        Log.Append(Epoch, Log.EndOffset + (first is null ? 1 : 3));
        if (first is not null)
            VoterHistory.Add(Log.EndOffset - 1, first);
        Emit(new RaftOutput.FlushLog());
        return leader;
    }

    public void BecomeResigned(IReadOnlyList<ReplicaKey> successors, long monotonicMs) =>
        Enter(Election, new ResignedRole(ElectionDeadline(monotonicMs), successors));

    /// <summary>Resumes leadership after a restart. Only an injected bug causes this.</summary>
    public void ResumeLeading(long monotonicMs) => Enter(Election, new LeaderRole(Log.EndOffset, monotonicMs));

    private void Enter(ElectionState election, Role role)
    {
        Invariant.Check(election.Epoch >= Epoch);
        var (oldRole, oldElection) = (Role, Election);
        if (election != Election)
            Emit(new RaftOutput.PersistElectionState(election));
        (Election, Role) = (election, role);
        if (oldElection.Epoch != election.Epoch || oldElection.Leader != election.Leader || oldRole is LeaderRole != role is LeaderRole)
            Emit(new RaftOutput.LeadershipChanged(election.Epoch, KnownLeader, role is LeaderRole));
    }

    /// <summary>Adopts the epoch and leader of a message if they are newer. Returns true when the role changed.</summary>
    public bool Learn(LeaderEpoch epoch, NodeId leader, long monotonicMs)
    {
        if (epoch < Epoch || (epoch == Epoch && (leader == NodeId.None || Election.Leader != NodeId.None)))
            return false;
        if (leader != NodeId.None && leader != Self.Id)
            BecomeFollower(epoch, leader, monotonicMs);
        else if (epoch > Epoch)
            BecomeUnattached(epoch, monotonicMs);
        else
            return false;
        return true;
    }

    /// <summary>Raises the high watermark. It never moves back, and never beyond the end of this log.</summary>
    public void AdvanceHighWatermark(long offset)
    {
        offset = Math.Min(offset, Log.EndOffset);
        if (offset <= HighWatermark)
            return;
        HighWatermark = offset;
        Emit(new RaftOutput.HighWatermarkAdvanced(offset));
    }
}
