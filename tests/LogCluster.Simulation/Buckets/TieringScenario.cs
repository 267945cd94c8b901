using LogCluster.Broker.Parts;
using LogCluster.Metadata.Controllers;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Simulation.Transactions;
using LogCluster.Storage.Checkpoints;
using LogCluster.Tiering.Segments;

namespace LogCluster.Simulation.Buckets;

/// <summary>
/// Runs the scenario of a cluster, or that of transactions, on topics whose sealed segments leave the disks at once. Their checkers stay as
/// they are, because clients must notice nothing. The bucket has faults of its own, and a <see cref="BucketAudit"/> at the end.
/// </summary>
public static class TieringScenario
{
    /// <summary>One of so many seeds runs transactions.</summary>
    private const int TransactionOdds = 4;

    /// <summary>A bug has a plan in which it has consequences, or else runs in the seeds with transactions.</summary>
    private static readonly SortedDictionary<string, ClusterBug> All = new(StringComparer.Ordinal)
    {
        ["counts-unfinished-copies"] = OfRules(new CountsUnfinishedCopies()).Under(ClusterFault.BucketTrouble),
        ["ignores-the-epochs-of-segments"] = OfRules(new IgnoresEpochs()) with { Plan = ClusterPlan.WithUncleanElections },
        ["list-of-segments-not-flushed"] = new()
        {
            OnDisk = () => new DiskBug(disk => new UnflushedFiles(disk, IsListOfSegments)),
            Plan = random => ClusterPlan.WithJournal(random) with { Faults = [ClusterFault.PowerLossOfAll] },
        },
        ["misses-aborts-in-later-segments"] = OfRules(new SeeksAbortsInOneSegment()),
        ["sweeps-before-the-puts-have-ended"] = OfRules(new SweepsAtOnce()).Under(ClusterFault.BucketTrouble),
    };

    public static IEnumerable<string> Bugs => All.Keys;

    /// <param name="bug">One of <see cref="Bugs"/>; null injects none.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        bug is null ? Run(seed, PlanCluster, ClusterBug.None, keepTrace) : Run(seed, All[bug].Plan, All[bug], keepTrace);

    /// <summary>Runs a seed like one with this bug, but without it. If that fails too, the seed has caught something else.</summary>
    public static SimulationResult RunWithout(int seed, string bug) => Run(seed, All[bug].Plan, ClusterBug.None, keepTrace: false);

    private static SimulationResult Run(int seed, Func<Random, ClusterPlan> plan, ClusterBug bug, bool keepTrace) =>
        seed % TransactionOdds == 0
            ? TransactionScenario.Run(seed, PlanTransactions, bug, ReferenceEquals(bug, ClusterBug.None), keepTrace)
            : ClusterScenario.Run(seed, random => Tiered(plan(random), random), bug, keepTrace);

    private static bool IsListOfSegments(string path) => path.Contains(SystemTopic.RemoteLogMetadata.Name, StringComparison.Ordinal);

    private static TransactionPlan PlanTransactions(Random random)
    {
        var plan = TransactionPlan.Of(random);
        return plan with { Cluster = Tiered(plan.Cluster, random) };
    }

    /// <summary>
    /// A third of the plans has the usual faults, a third moves partitions all the time, and a third has unclean elections.
    /// </summary>
    private static ClusterPlan PlanCluster(Random random) =>
        random.Next(3) switch
        {
            0 => ClusterPlan.Of(random),
            1 => ClusterPlan.WithReassignments(random),
            _ => ClusterPlan.WithUncleanElections(random),
        };

    private static ClusterPlan Tiered(ClusterPlan plan, Random random) =>
        plan with
        {
            Topics = [.. plan.Topics.Select(topic => topic with { IsTiered = true, SegmentBytes = random.Next(4_000, 8_000) })],
            Faults = [.. plan.Faults, .. Enumerable.Repeat(ClusterFault.BucketTrouble, 1 + (plan.Faults.Count / 4))],
            FaultCount = Math.Clamp(plan.FaultCount, 2, 3),
            IdempotentProducers = Math.Min(plan.IdempotentProducers, 1),
            PlainProducers = Math.Min(plan.PlainProducers, 1),
            BucketFaultOdds = random.Next(2) * random.Next(8, 40),
            MoreSettings =
            [
                .. plan.MoreSettings,
                ("logcluster.remote.log.storage.url", "s3://bucket/prefix"),
                ("remote.log.manager.task.interval.ms", "1500"),
                ("rlmm.config.remote.log.metadata.topic.num.partitions", "2"),
            ],
        };

    private static ClusterBug OfRules(TieringRules rules) => new() { Probe = _ => new NodeProbe { Injected = [rules] } };

    private sealed class CountsUnfinishedCopies : TieringRules
    {
        public override bool Counts(RemoteSegment segment) => segment.State is SegmentState.CopyStarted or SegmentState.CopyFinished;
    }

    private sealed class IgnoresEpochs : TieringRules
    {
        public override long SharedEndOffset(RemoteSegment segment, IReadOnlyList<EpochStart> history) => segment.EndOffset;
    }

    private sealed class SeeksAbortsInOneSegment : TieringRules
    {
        public override bool SeeksAbortsInLaterSegments => false;
    }

    private sealed class SweepsAtOnce : TieringRules
    {
        public override int AbandonedAfterIntervals => 0;
    }
}
