using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Exchanges;

/// <summary>All bugs that can be injected into exchanges, by name. A test asserts that the simulator catches each.</summary>
public static class InjectedExchangeBugs
{
    private static readonly SortedDictionary<string, ExchangeRules> All = new(StringComparer.Ordinal)
    {
        ["delivers-early"] = new DeliversEarly(),
        ["overtakes-cancellations"] = new OvertakesCancellations(),
        ["delivers-aborted-records"] = new DeliversAbortedRecords(),
        ["forgets-ids-early"] = new ForgetsIdsEarly(),
        ["sends-before-the-commit"] = new SendsBeforeTheCommit(),
        ["forgets-shipments"] = new() { Shipping = new InjectedShippingBugs.ForgetsSequences() },
        ["takes-errors-for-deliveries"] = new() { Shipping = new InjectedShippingBugs.TakesErrorsForDeliveries() },
        ["never-splits-a-shipment"] = new() { Shipping = new InjectedShippingBugs.NeverSplits() },
        ["retention-takes-pending-messages"] = new RetentionTakesPendingMessages(),
        ["drops-tombstones"] = new DropsTombstones(),
        ["merges-revive-messages"] = new MergesReviveMessages(),
        ["trims-not-stored"] = new TrimsNotStored(),
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static ExchangeRules Find(string? name) => name is null ? ExchangeRules.Default : All[name];

    private sealed class DeliversEarly : ExchangeRules
    {
        public override long HorizonMs(long wallClockMs, long readUpToMs) => Math.Min(wallClockMs, readUpToMs) + 100;
    }

    private sealed class OvertakesCancellations : ExchangeRules
    {
        public override long HorizonMs(long wallClockMs, long readUpToMs) => wallClockMs;
    }

    private sealed class DeliversAbortedRecords : ExchangeRules
    {
        public override bool SkipsAborted => false;
    }

    private sealed class ForgetsIdsEarly : ExchangeRules
    {
        public override bool IsDuplicate(long ageMs, long windowMs) => ageMs < windowMs / 1_000;
    }

    private sealed class SendsBeforeTheCommit : ExchangeRules
    {
        public override bool WaitsForCommit => false;
    }

    private sealed class RetentionTakesPendingMessages : ExchangeRules
    {
        public override long DeletableBelow(long retainedFrom, long neededFrom) => retainedFrom;
    }

    private sealed class DropsTombstones : ExchangeRules
    {
        public override bool MayDropTombstones(bool hasOlderRuns) => true;
    }

    private sealed class MergesReviveMessages : ExchangeRules
    {
        public override bool TrimsMerges => false;
    }

    private sealed class TrimsNotStored : ExchangeRules
    {
        public override bool LogsTrims => false;
    }
}
