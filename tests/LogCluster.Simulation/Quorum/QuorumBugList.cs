using LogCluster.Core;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;

namespace LogCluster.Simulation.Quorum;

/// <summary>All bugs that can be injected into a quorum, by name. A test asserts that the simulator catches each.</summary>
public static class QuorumBugList
{
    private static readonly SortedDictionary<string, QuorumBug> All = new(StringComparer.Ordinal)
    {
        ["votes-twice-in-an-epoch"] = new(new VotesTwice()),
        ["forgets-its-vote"] = new(QuorumRules.Default) { ForgetsElectionState = true },
        ["acknowledges-before-the-flush"] = new(QuorumRules.Default) { SkipsFlushes = true },
        ["votes-for-a-shorter-log"] = new(new VotesForShorterLog()),
        ["commits-an-older-epoch-by-count"] = new(new CommitsOlderEpoch()),
        ["no-truncation-check"] = new(new NoTruncationCheck()),
        ["truncates-by-offset-alone"] = new(new TruncatesByOffset()),
        ["elected-by-a-minority"] = new(new ElectedByMinority()),
        ["commits-with-a-minority"] = new(new CommitsWithMinority()),
        ["counts-what-it-has-not-flushed"] = new(new CountsUnflushed()),
        ["changes-voters-without-waiting"] = new(new ChangesVotersAtOnce()),
        ["a-wiped-disk-votes"] = new(new WipedDiskVotes()),
        ["a-lost-log-votes"] = new(new ForgetsWhatItLost()),
        ["leads-on-after-a-restart"] = new(new KeepsLeading()),
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static QuorumBug Find(string? name) =>
        name is null ? QuorumBug.None
        : All.TryGetValue(name, out var bug) ? bug
        : throw new ArgumentException($"There is no bug {name}.", nameof(name));

    private sealed class VotesTwice : QuorumRules
    {
        public override bool MayGrantVote(ElectionState election, ReplicaKey candidate) => election.Leader == NodeId.None;
    }

    private sealed class VotesForShorterLog : QuorumRules
    {
        public override bool IsUpToDate(OffsetAndEpoch candidate, OffsetAndEpoch own) => true;
    }

    private sealed class CommitsOlderEpoch : QuorumRules
    {
        public override bool IncludesCurrentEpoch(long offset, long epochStartOffset) => true;
    }

    private sealed class NoTruncationCheck : QuorumRules
    {
        public override OffsetAndEpoch? DivergenceOf(OffsetAndEpoch leaderEnd, OffsetAndEpoch replicaEnd) => null;
    }

    private sealed class TruncatesByOffset : QuorumRules
    {
        public override long TruncationOffset(OffsetAndEpoch ownEnd, OffsetAndEpoch diverging) => diverging.Offset;
    }

    private sealed class ElectedByMinority : QuorumRules
    {
        public override bool IsElected(CampaignRole campaign) => campaign.GrantedCount >= campaign.Voters.MajorityCount - 1;
    }

    private sealed class CommitsWithMinority : QuorumRules
    {
        public override long MajorityOffset(IReadOnlyList<long> endOffsets, int majorityCount) =>
            base.MajorityOffset(endOffsets, Math.Max(1, majorityCount - 1));
    }

    private sealed class CountsUnflushed : QuorumRules
    {
        public override long OwnEndOffset(long flushedOffset, long endOffset) => endOffset;
    }

    private sealed class ChangesVotersAtOnce : QuorumRules
    {
        public override bool MayChangeVoters(long latestVotersOffset, long highWatermark, long epochStartOffset) => true;
    }

    private sealed class WipedDiskVotes : QuorumRules
    {
        public override bool IsAddressee(ReplicaKey addressed, ReplicaKey self) => addressed.Id == self.Id;
    }

    private sealed class ForgetsWhatItLost : QuorumRules
    {
        public override OffsetAndEpoch? LostEnd(LogOutline log) => null;
    }

    private sealed class KeepsLeading : QuorumRules
    {
        public override bool LeadsAfterRestart(ElectionState election, ReplicaKey self) => true;
    }
}

/// <summary>A bug in every replica of a quorum: wrong rules, or a driver that does not execute all outputs.</summary>
internal sealed record QuorumBug(QuorumRules Rules)
{
    public static QuorumBug None { get; } = new(QuorumRules.Default);

    /// <summary>A crash loses the vote and the epoch.</summary>
    public bool ForgetsElectionState { get; init; }

    /// <summary>Followers acknowledge records that are not durable.</summary>
    public bool SkipsFlushes { get; init; }
}
