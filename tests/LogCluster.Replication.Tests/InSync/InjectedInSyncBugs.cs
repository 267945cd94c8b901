using LogCluster.Core;
using LogCluster.Replication.InSync;

namespace LogCluster.Replication.Tests.InSync;

/// <summary>Bugs from other implementations or earlier versions, each in one rule.</summary>
internal static class InjectedInSyncBugs
{
    public static IReadOnlyDictionary<string, InSyncRules> All { get; } =
        new SortedDictionary<string, InSyncRules>(StringComparer.Ordinal)
        {
            ["acknowledges before the in-sync set has it"] = new WaitsForNoReplica(),
            ["takes the high watermark from a follower that is about to leave the set"] = new ShrinksBeforeTheAnswer(),
            ["does not look at epochs before it appends"] = new NoDivergence(),
            ["cuts where the leader's epoch ends and not where its own does (KIP-279)"] = new TruncatesByOffsetAlone(),
            ["lets a replica join before it has what is committed"] = new JoinsAtOnce(),
            ["lets a replica join a new leader at its old high watermark"] = new JoinsAtOldHighWatermark(),
            ["believes the leader's high watermark beyond its own log"] = new BelievesMoreThanItHas(),
            ["waits for the replicas outside the ISR instead of its members"] = new CountsNonMembers(),
        };

    private sealed class WaitsForNoReplica : InSyncRules
    {
        public override bool LimitsHighWatermark(bool isInMaximalIsr, bool isAboutToJoin) => false;
    }

    private sealed class ShrinksBeforeTheAnswer : InSyncRules
    {
        public override bool IsInMaximalIsr(bool isCommitted, InSyncProposal? pending, NodeId broker) =>
            pending?.Contains(broker) ?? isCommitted;
    }

    private sealed class NoDivergence : InSyncRules
    {
        public override OffsetAndEpoch? DivergenceOf(OffsetAndEpoch leaderEnd, OffsetAndEpoch replicaEnd) => null;
    }

    private sealed class TruncatesByOffsetAlone : InSyncRules
    {
        public override long TruncationOffset(OffsetAndEpoch ownEnd, OffsetAndEpoch diverging) => diverging.Offset;
    }

    private sealed class JoinsAtOnce : InSyncRules
    {
        public override bool MayJoin(long replicaEndOffset, long highWatermark, long epochStartOffset) => true;
    }

    private sealed class JoinsAtOldHighWatermark : InSyncRules
    {
        public override bool MayJoin(long replicaEndOffset, long highWatermark, long epochStartOffset) => replicaEndOffset >= highWatermark;
    }

    private sealed class BelievesMoreThanItHas : InSyncRules
    {
        public override long FollowerHighWatermark(long leaderHighWatermark, long ownEndOffset) => leaderHighWatermark;
    }

    private sealed class CountsNonMembers : InSyncRules
    {
        public override bool LimitsHighWatermark(bool isInMaximalIsr, bool isAboutToJoin) => !isInMaximalIsr;
    }
}
