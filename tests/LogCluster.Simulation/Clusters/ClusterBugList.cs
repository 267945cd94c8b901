using LogCluster.Broker.Parts;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Replication;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.StateMachines;

namespace LogCluster.Simulation.Clusters;

/// <summary>All bugs that can be injected into a cluster, by name. A test asserts that the simulator catches each.</summary>
public static class ClusterBugList
{
    private static readonly SortedDictionary<string, ClusterBug> All = new(StringComparer.Ordinal)
    {
        ["acknowledges-before-the-in-sync-replicas-have-it"] = ClusterBug.OfRules(new WaitsForNoReplica()).Under(ClusterFault.CutFromNodes),
        ["acknowledges-with-too-few-in-sync"] = ClusterBug
            .OfRules(new NeedsOneInSync())
            .Under(ClusterFault.KillOne)
            .With(plan => plan.WithReplicas(2, minInSync: 2)),
        ["takes-requests-of-any-leader-epoch"] = ClusterBug.OfRules(new AcceptsAnyEpoch()),
        ["high-watermark-of-who-is-not-in-sync"] = ClusterBug.OfRules(new WaitsForReplicasOutOfSync()).Under(ClusterFault.CutFromNodes),
        ["shrinks-before-the-answer"] = ClusterBug.OfRules(new ShrinksAtOnce()).Under(ClusterFault.CutFromNodes),
        ["joins-before-it-has-caught-up"] = ClusterBug
            .OfRules(new JoinsAtOnce())
            .Under(ClusterFault.RollingRestart)
            .With(plan => plan with { MoreSettings = [("replica.fetch.max.bytes", "1")] }),
        ["no-epoch-check-on-truncation"] = ClusterBug.OfRules(new IgnoresEpochs()).Under(ClusterFault.CutFromNodes),
        ["truncates-nothing"] = ClusterBug.OfRules(new NeverTruncates()).Under(ClusterFault.CutFromNodes),
        ["follower-commits-all-that-it-has"] = ClusterBug
            .OfRules(new FollowerCommitsAll())
            .Under(ClusterFault.BadNetwork, ClusterFault.OneDirectionCut, ClusterFault.KillLeader)
            .With(plan => plan with { FaultCount = 8, Overlaps = true }),
        ["no-crc-check-of-old-segments"] = new ClusterBug { OnDisk = () => new NoCrcCheckInRecovery(onlySealed: true) }.Under(
            ClusterFault.BitFlips
        ),
        ["repairs-only-a-part-of-the-damage"] = ClusterBug.OfRules(new RepairsNothing()).Under(ClusterFault.BitFlips),
        ["unclean-replica-elected"] = new ClusterBug { Settings = [("unclean.leader.election.enable", "true")] }
            .Under(ClusterFault.DeathOfTheLastInSync)
            .With(plan => plan.WithReplicas(2, minInSync: 1)),
        ["default-of-one-replica"] = new() { Settings = [("default.replication.factor", "1")], Plan = ClusterPlan.Expanding },
        ["default-minimum-of-one-replica"] = new ClusterBug { Settings = [("min.insync.replicas", "1")] }.Under(
            ClusterFault.LeaderToFollowersCut
        ),
        ["topics-do-not-grow"] = ClusterBug.OfExpansion(new() { GrowsReplicas = false }),
        ["stored-minimum-ignores-the-file"] = ClusterBug.OfExpansion(new() { FollowsFile = false }),
        ["stored-minimum-changes-without-a-leader"] = ClusterBug.OfExpansion(new() { WaitsForLeaders = false }),
        ["producers-forgotten"] = new ClusterBug
        {
            Settings = [("producer.id.expiration.ms", "1"), ("producer.id.expiration.check.interval.ms", "1")],
        }.Under(ClusterFault.LeaderToFollowersCut),
        ["leads-on-after-its-epoch"] = new() { Probe = KeepsLeading.ProbeOf },
        ["commits-of-groups-acknowledged-before-the-high-watermark"] = new ClusterBug
        {
            Probe = _ => new() { CoordinatorLog = log => new CommittedAtOnce(log) },
        }
            .Under(ClusterFault.CutFromNodes)
            .With(plan => plan with { FaultCount = 8 }),
        ["coordinator-answers-on-after-it-led"] = new ClusterBug
        {
            Probe = node => new() { Coordinated = KeepsLeading.ProbeOf(node).Seen, CoordinatorLog = log => new AlwaysLeader(log) },
        }.Under(ClusterFault.PauseLeader, ClusterFault.CutFromNodes),
        ["host-answers-before-the-high-watermark"] = ClusterBug
            .OfHost(new RespondsBeforeCommit())
            .Under(ClusterFault.CutFromNodes)
            .With(plan => plan with { FaultCount = 8 }),
        ["controller-keeps-its-state-after-it-led"] = new ClusterBug { Probe = _ => new() { ControllerHost = new KeepsState() } }
            .Under(ClusterFault.PauseController, ClusterFault.CutFromNodes)
            .With(plan => plan with { FaultCount = 8, Churns = true }),
        ["controller-decides-before-it-knows-the-log"] = new() { Probe = _ => new() { ControllerHost = new SkipsReplay() } },
        ["failed-log-keeps-its-place"] = new ClusterBug
        {
            Probe = _ => new() { Replication = context => context with { ReplicaFailed = null } },
        }
            .Under(ClusterFault.BitFlips)
            .With(plan => plan with { FaultCount = 2 }),
        // The node also reports its empty logs as intact. The controller would compare the logs of all replicas after its own crash, or
        // with a higher minimum.
        ["new-disk-with-the-old-id"] = new()
        {
            OnDisk = () => new NewDiskWithOldId(),
            Probe = _ => new NodeProbe { Node = new() { DistrustsCrashedLogs = false } },
            Plan = random =>
                ClusterPlan.WithReassignments(random).WithReplicas(2, minInSync: 1) with
                {
                    Churns = false,
                    MoreSettings = [],
                    FaultCount = 6,
                    Faults = [ClusterFault.KillAll, ClusterFault.NewDiskAfterDeathOfReplicas, ClusterFault.NewDiskAfterDeathOfReplicas],
                },
        },
        ["counts-records-before-the-journal-is-flushed"] = new()
        {
            OnDisk = () => new DiskBug(disk => new UnflushedFiles(disk, DataFiles.IsJournal)),
            Plan = random => ClusterPlan.WithJournal(random) with { Faults = [ClusterFault.PowerLossOfAll], FaultCount = 1 },
        },
        ["deletes-records-before-the-partition-is-closed"] = new()
        {
            Probe = EarlyDeletion.ProbeOf,
            Plan = random => ClusterPlan.WithReassignments(random) with { Faults = [ClusterFault.BrokenConnections], FaultCount = 6 },
        },
        ["no-crc-check-in-recovery"] = new() { OnDisk = () => new NoCrcCheckInRecovery() },
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static ClusterBug Find(string? name) =>
        name is null ? ClusterBug.None
        : All.TryGetValue(name, out var bug) ? bug
        : throw new ArgumentException($"There is no bug {name}.", nameof(name));

    private sealed class RespondsBeforeCommit : HostRules
    {
        public override long ReplyAfter(long dependsOnOffset) => 0;
    }

    private sealed class KeepsState : HostRules
    {
        public override bool MustForget(bool hasDerivedState, long nextOffset, long committedOffset) => false;
    }

    private sealed class SkipsReplay : HostRules
    {
        public override bool MustApply(long nextOffset, long logEndOffset) => false;
    }

    private sealed class WaitsForNoReplica : InSyncRules
    {
        public override bool LimitsHighWatermark(bool isInMaximalIsr, bool isAboutToJoin) => false;
    }

    private sealed class NeedsOneInSync : InSyncRules
    {
        public override int EffectiveMinInSync(int configured, int replicaCount) => 1;
    }

    private sealed class AcceptsAnyEpoch : InSyncRules
    {
        public override ErrorCode CheckEpoch(LeaderEpoch asked, LeaderEpoch current) => ErrorCode.None;
    }

    private sealed class WaitsForReplicasOutOfSync : InSyncRules
    {
        public override bool LimitsHighWatermark(bool isInMaximalIsr, bool isAboutToJoin) => !isInMaximalIsr;
    }

    private sealed class ShrinksAtOnce : InSyncRules
    {
        public override bool IsInMaximalIsr(bool isCommitted, InSyncProposal? pending, NodeId broker) =>
            pending?.Contains(broker) ?? isCommitted;
    }

    private sealed class JoinsAtOnce : InSyncRules
    {
        public override bool MayJoin(long replicaEndOffset, long highWatermark, long epochStartOffset) => true;
    }

    private sealed class IgnoresEpochs : InSyncRules
    {
        public override OffsetAndEpoch? DivergenceOf(OffsetAndEpoch leaderEnd, OffsetAndEpoch replicaEnd) => null;
    }

    private sealed class NeverTruncates : InSyncRules
    {
        public override long TruncationOffset(OffsetAndEpoch ownEnd, OffsetAndEpoch diverging) => long.MaxValue;
    }

    private sealed class RepairsNothing : InSyncRules
    {
        public override bool IsRepaired(long copiedUpTo, long endOffset) => true;
    }

    private sealed class FollowerCommitsAll : InSyncRules
    {
        public override long FollowerHighWatermark(long leaderHighWatermark, long ownEndOffset) => ownEndOffset;
    }
}

/// <summary>A bug in every node of a cluster: wrong rules, a wrong setting, wrong metadata, or a disk that loses writes.</summary>
internal sealed record ClusterBug
{
    public static ClusterBug None { get; } = new();

    public static ClusterBug OfRules(InSyncRules rules) =>
        new() { Probe = _ => new NodeProbe { Replication = context => context with { Rules = rules } } };

    public static ClusterBug OfHost(HostRules rules) =>
        new() { Probe = _ => new NodeProbe { Groups = settings => settings with { HostRules = rules } } };

    public static ClusterBug OfExpansion(ControllerFailpoints failpoints) =>
        new() { Probe = _ => new NodeProbe { Node = new() { Controller = failpoints } }, Plan = ClusterPlan.Expanding };

    /// <summary>Returns the probe for a node id.</summary>
    public Func<int, NodeProbe> Probe { get; init; } = _ => new NodeProbe();

    public IReadOnlyList<(string Key, string Value)> Settings { get; init; } = [];

    /// <summary>Makes the bug for one node.</summary>
    public Func<StorageBug>? OnDisk { get; init; }

    /// <summary>A run in which the bug has consequences.</summary>
    public Func<Random, ClusterPlan> Plan { get; init; } = ClusterPlan.Of;

    /// <summary>Runs it in a small cluster under these faults only.</summary>
    public ClusterBug Under(params ClusterFault[] faults) => this with { Plan = random => ClusterPlan.Under(random, faults) };

    public ClusterBug With(Func<ClusterPlan, ClusterPlan> change) => this with { Plan = random => change(Plan(random)) };
}

/// <summary>A node whose partitions never learn that another broker became their leader. They keep leading in the old epoch.</summary>
internal sealed class KeepsLeading(int node)
{
    private readonly SortedDictionary<(Uuid Topic, int Partition), PartitionImage> _led = [];

    public static NodeProbe ProbeOf(int node)
    {
        var buggy = new KeepsLeading(node);
        return new NodeProbe { Seen = buggy.See };
    }

    private MetadataImage See(MetadataImage image)
    {
        foreach (var topic in image.Topics.Values)
        {
            var partitions = topic.Partitions;
            foreach (var (index, partition) in topic.Partitions)
            {
                if (partition.Leader.Value == node)
                    _led[(topic.Id, index)] = partition;
                else if (_led.TryGetValue((topic.Id, index), out var led))
                    partitions = partitions.SetItem(index, led);
            }

            image = image with { Topics = image.Topics.SetItem(topic.Name, topic with { Partitions = partitions }) };
        }

        return image;
    }
}

/// <summary>
/// A node that deletes records of a partition that leaves it, and closes the partition only then. It may still lead meanwhile, and then its
/// followers truncate their logs, too.
/// </summary>
internal sealed class EarlyDeletion(int node)
{
    private MetadataImage _image = MetadataImage.Empty;

    public static NodeProbe ProbeOf(int node)
    {
        var buggy = new EarlyDeletion(node);
        return new NodeProbe
        {
            Seen = image => buggy._image = image,
            Replication = context => context with { InterleaveChange = buggy.OnChange },
        };
    }

    private void OnChange(Partition partition)
    {
        var placed = _image.FindTopic(partition.TopicId)?.Partitions[partition.TopicPartition.Partition];
        if (placed?.Replicas.Contains(new NodeId(node)) == false)
            partition.Log.TruncateTo(partition.Log.LogEndOffset / 2, wallClockMs: 0);
    }
}

/// <summary>Forwards everything to a replicated log. A bug overrides what it gets wrong.</summary>
internal abstract class ForwardingLog(IReplicatedLog log) : IReplicatedLog
{
    public TopicPartition TopicPartition => log.TopicPartition;

    public LeaderEpoch LeaderEpoch => log.LeaderEpoch;

    public virtual bool IsLeader => log.IsLeader;

    public bool TakesAppends => log.TakesAppends;

    public bool MayBeDeposed => log.MayBeDeposed;

    public long LogStartOffset => log.LogStartOffset;

    public long LogEndOffset => log.LogEndOffset;

    public virtual OffsetMonitor HighWatermark => log.HighWatermark;

    public virtual long? TryAppend(Memory<byte> batch) => log.TryAppend(batch);

    public IByteRegion? Read(long offset, int bytesMax) => log.Read(offset, bytesMax);
}

/// <summary>A log that always reports this node as the leader.</summary>
internal sealed class AlwaysLeader(IReplicatedLog log) : ForwardingLog(log)
{
    public override bool IsLeader => true;
}

/// <summary>A log that reports records as committed as soon as they are appended.</summary>
internal sealed class CommittedAtOnce(IReplicatedLog log) : ForwardingLog(log)
{
    public override OffsetMonitor HighWatermark { get; } = new(TimeProvider.System, log.LogEndOffset);

    public override long? TryAppend(Memory<byte> batch)
    {
        var appended = base.TryAppend(batch);
        HighWatermark.Advance(LogEndOffset);
        return appended;
    }
}
