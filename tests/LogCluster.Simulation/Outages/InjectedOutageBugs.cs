using LogCluster.Replication.InSync;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Simulation.Outages;

/// <summary>The replication rules of one node in <see cref="OutageScenario"/>, with at most one bug.</summary>
/// <param name="reportsMarks">False for a node that leads without compaction marks, as Kafka does.</param>
internal sealed class InjectedOutageBugs(string? bug, bool reportsMarks) : InSyncRules
{
    private const string IgnoresMark = "ignores-the-compaction-mark";
    private const string IgnoresTime = "ignores-the-time-offline";
    private const string JoinsEarly = "joins-without-the-backlog";
    private const string RetainsNothing = "removes-tombstones-during-a-refetch";

    public static IReadOnlyList<string> Names { get; } = [IgnoresMark, IgnoresTime, JoinsEarly, RetainsNothing];

    public override CompactionMark? ReportedMark(CompactionMark? mark) => reportsMarks ? mark : null;

    public override bool MayHaveMissedRemoval(CompactionMark leaderMark, long logEndOffset, CompactionMark ownMark) =>
        bug != IgnoresMark && base.MayHaveMissedRemoval(leaderMark, logEndOffset, ownMark);

    public override bool WasOfflineTooLong(long offlineMs, long offlineMsMax) =>
        bug != IgnoresTime && base.WasOfflineTooLong(offlineMs, offlineMsMax);

    public override long JoinOffset(long highWatermark, long catchUpTarget, bool isBelowMinInSync) =>
        bug == JoinsEarly ? highWatermark : base.JoinOffset(highWatermark, catchUpTarget, isBelowMinInSync);

    public override long RetainedFromOffset(long followerEndOffset, CompactionMark mark) =>
        bug == RetainsNothing ? long.MaxValue : base.RetainedFromOffset(followerEndOffset, mark);
}
