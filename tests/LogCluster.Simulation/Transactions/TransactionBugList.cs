using LogCluster.Broker.Parts;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Replication;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.StateMachines;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// All bugs that can be injected into nodes with transactions, by name. A test asserts that the simulator catches each.
/// </summary>
public static class TransactionBugList
{
    private static readonly SortedDictionary<string, ClusterBug> All = new(StringComparer.Ordinal)
    {
        ["epoch-not-checked"] = OfRules(new AcceptsAnyEpoch()),
        ["next-transaction-begins-while-the-last-one-ends"] = OfRules(new BeginsAtOnce()),
        ["complete-before-every-partition-has-its-marker"] = new()
        {
            Probe = _ => new NodeProbe
            {
                Transactions = settings => settings with { Rules = new CompletesWithOneMarker() },
                Markers = sender => new SendsFirstMarker(sender),
            },
        },
        ["outcome-of-a-repeated-end-not-compared"] = OfRules(new AcceptsAnyOutcome()),
        ["markers-with-the-epoch-of-the-records"] = OfRules(new KeepsEpoch()),
        ["transactions-never-time-out"] = OfRules(new NeverTimesOut()),
        ["last-epoch-exceeded"] = OfRules(new NeverExhausted()),
        ["next-coordinator-sends-no-markers"] = OfRules(new SendsMarkersOnce()),
        ["read-committed-reads-open-transactions"] = ClusterBug.OfRules(new ReadsToHighWatermark()),
        ["offsets-of-an-earlier-generation-accepted"] = OfGroups(new AcceptsAnyGeneration()),
        ["offsets-of-open-transactions-expire"] = OfGroups(new ExpiresPendingOffsets()),
        ["offsets-and-markers-answered-before-the-high-watermark"] = ClusterBug.OfHost(new RespondsBeforeCommit()),
        ["coordinator-answers-before-the-high-watermark"] = OfSettings(settings =>
            settings with
            {
                HostRules = new RespondsBeforeCommit(),
            }
        ),
        ["coordinator-leads-before-it-knows-the-log"] = OfSettings(settings => settings with { HostRules = new SkipsReplay() }),
        ["some-markers-are-never-sent"] = new() { Probe = _ => new NodeProbe { Markers = sender => new SendsSome(sender) } },
        ["late-batches-begin-a-transaction"] = new() { Settings = [("transaction.partition.verification.enable", "false")] },
        ["late-offsets-begin-a-transaction"] = new() { Probe = _ => new NodeProbe { CoordinatorLog = log => new UncheckedLog(log) } },
        ["end-acknowledged-before-the-markers"] = OfRules(new RespondsBeforeMarkers()),
        ["open-transactions-forgotten-at-a-clean-stop"] = OnDisk(disk => new SnapshotsWithoutTransactions(disk)),
        ["aborted-transactions-not-written"] = OnDisk(disk => new EmptyTransactionIndexes(disk)),
        ["loaded-groups-differ"] = OnDisk(disk => new ChangedCoordinatorRecords(disk, "__consumer_offsets")),
        ["loaded-producers-differ"] = OnDisk(disk => new SnapshotsWithoutTransactions(disk)),
        ["loaded-transactions-differ"] = OnDisk(disk => new ChangedCoordinatorRecords(disk, "__transaction_state")),
        ["offsets-of-transactions-written-as-committed"] = OnDisk(disk => new OffsetsWithoutTransactions(disk)),
    };

    public static IEnumerable<string> Names => All.Keys;

    /// <summary>True without a bug, and for those that the comparison of loaded and live state has to catch.</summary>
    public static bool AllowsReloads(string? name) => name is null || name.StartsWith("loaded-", StringComparison.Ordinal);

    internal static ClusterBug Find(string? name) =>
        name is null ? ClusterBug.None
        : All.TryGetValue(name, out var bug) ? bug
        : throw new ArgumentException($"There is no bug {name}.", nameof(name));

    private static ClusterBug OfRules(TransactionRules rules) => OfSettings(settings => settings with { Rules = rules });

    private static ClusterBug OfGroups(GroupRules rules) =>
        new() { Probe = _ => new NodeProbe { Groups = settings => settings with { Rules = rules } } };

    private static ClusterBug OfSettings(Func<TransactionSettings, TransactionSettings> change) =>
        new() { Probe = _ => new NodeProbe { Transactions = change } };

    private static ClusterBug OnDisk(Func<IDisk, DiskDecorator> wrap) => new() { OnDisk = () => new DiskBug(wrap) };

    private sealed class SendsFirstMarker(IMarkerSender sender) : IMarkerSender
    {
        public void Send(PendingMarkers pending, TransactionCoordinator coordinator) =>
            sender.Send(pending with { Partitions = [pending.Partitions[0]] }, coordinator);
    }

    private sealed class SendsSome(IMarkerSender sender) : IMarkerSender
    {
        public void Send(PendingMarkers pending, TransactionCoordinator coordinator)
        {
            if (pending.DecisionEndOffset % 8 != 0)
                sender.Send(pending, coordinator);
        }
    }

    /// <summary>A log that does not say which parts of transactions it accepts.</summary>
    private sealed class UncheckedLog(IReplicatedLog log) : ForwardingLog(log);

    private sealed class RespondsBeforeCommit : HostRules
    {
        public override long ReplyAfter(long dependsOnOffset) => 0;
    }

    private sealed class SkipsReplay : HostRules
    {
        public override bool MustApply(long nextOffset, long logEndOffset) => false;
    }

    private sealed class AcceptsAnyEpoch : TransactionRules
    {
        public override bool IsCurrent(short epoch, short current) => true;
    }

    private sealed class BeginsAtOnce : TransactionRules
    {
        public override bool MayBegin(Transaction last) => true;
    }

    private sealed class CompletesWithOneMarker : TransactionRules
    {
        public override bool IsComplete(int unmarkedCount) => true;
    }

    private sealed class AcceptsAnyOutcome : TransactionRules
    {
        public override bool IsSameOutcome(bool isCommit, bool wasCommit) => true;
    }

    private sealed class KeepsEpoch : TransactionRules
    {
        public override short EpochAfter(short epoch) => epoch;
    }

    private sealed class NeverTimesOut : TransactionRules
    {
        public override bool HasTimedOut(Transaction transaction, long openMs) => false;
    }

    private sealed class NeverExhausted : TransactionRules
    {
        public override bool IsExhausted(short epoch) => false;
    }

    private sealed class SendsMarkersOnce : TransactionRules
    {
        public override bool MustSendAgain(Transaction transaction) => false;
    }

    private sealed class RespondsBeforeMarkers : TransactionRules
    {
        public override bool WaitsForMarkers() => false;
    }

    private sealed class ReadsToHighWatermark : InSyncRules
    {
        public override long ReadEnd(bool readCommitted, long highWatermark, long lastStableOffset) => highWatermark;
    }

    private sealed class AcceptsAnyGeneration : GroupRules
    {
        public override bool IsCurrent(int generation, int current) => true;
    }

    private sealed class ExpiresPendingOffsets : GroupRules
    {
        public override bool MayExpireBeside(bool hasPending) => true;
    }
}
