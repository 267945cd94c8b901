using LogCluster.Coordinators.ShareStates;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.Simulation.Queues;

/// <summary>All bugs that can be injected into share partitions, by name. A test asserts that the simulator catches each.</summary>
public static class InjectedQueueBugs
{
    private static readonly SortedDictionary<string, QueueRules> All = new(StringComparer.Ordinal)
    {
        ["anybody-may-acknowledge"] = new AnybodyMayAcknowledge(),
        ["locks-end-early"] = new LocksEndEarly(),
        ["one-attempt-too-many"] = new OneAttemptTooMany(),
        ["start-passes-open-records"] = new StartPassesOpenRecords(),
        ["deliveries-not-stored"] = new DeliveriesNotStored(),
        ["accepts-not-stored"] = new AcceptsNotStored(),
        ["archiving-not-stored"] = new ArchivingNotStored(),
        ["keys-overtake"] = new KeysOvertake(),
        ["new-leader-does-not-wait"] = new NewLeaderDoesNotWait(),
        ["fail-over-uses-an-attempt"] = new FailOverUsesAnAttempt(),
        ["stall-uses-an-attempt"] = new StallUsesAnAttempt(),
        ["ignores-truncation"] = new IgnoresTruncation(),
        ["compressed-jobs-lose-their-bodies"] = new() { Shipping = new InjectedShippingBugs.NeverCompresses() },
        ["forgets-pending-dead-letters"] = new() { Shipping = new InjectedShippingBugs.ForgetsSequences() },
        ["archives-before-the-dead-letter"] = new() { Shipping = new InjectedShippingBugs.TakesErrorsForDeliveries() },
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static QueueRules Find(string? name) => name is null ? QueueRules.Default : All[name];

    // The scenario amqp-limits injects these.
    internal sealed class ExpiresEarly : QueueRules
    {
        public override long TtlMs(long ofRecord, long ofQueue) => Math.Min(ofRecord, ofQueue) / 2;
    }

    internal sealed class IgnoresOwnTtl : QueueRules
    {
        public override long TtlMs(long ofRecord, long ofQueue) => ofQueue;
    }

    internal sealed class OneAttemptLess : QueueRules
    {
        public override bool HasAttemptsLeft(int deliveryCount, int limit) => deliveryCount < limit - 1;
    }

    internal sealed class DropsOneMore : QueueRules
    {
        public override bool IsTooLong((long Count, long Bytes) room) => room.Count <= 0 || room.Bytes < 0;
    }

    internal sealed class IgnoresPriorities : QueueRules
    {
        public override bool OrdersByPriority => false;
    }

    internal sealed class FlagsNothingInherited : QueueRules
    {
        public override bool FlagsInherited => false;
    }

    internal sealed class IgnoresMarks : QueueRules
    {
        public override bool WaitsForDeliveryMarks => false;
    }

    // The scenario amqp-defaults injects this.
    internal sealed class DiscardsAtDefaultLimit : QueueRules
    {
        public override bool Routes(QueueSettings settings, DeathReason reason) => settings.RoutesDeadLetters;
    }

    // The scenario share-defaults injects these.
    internal sealed class DiscardsRejected : QueueRules
    {
        public override bool Ships(QueueSettings settings, DeathReason reason) => reason != DeathReason.Rejected && settings.Ships(reason);
    }

    internal sealed class ReleasesUnprocessed : QueueRules
    {
        public override long ReleasedOffset(long startOffset) => long.MaxValue;
    }

    private sealed class AnybodyMayAcknowledge : QueueRules
    {
        public override bool MayAcknowledge(string holder, string member) => true;
    }

    private sealed class LocksEndEarly : QueueRules
    {
        public override long LockEndMs(long monotonicMs, int lockMs) => monotonicMs + (lockMs / 2);
    }

    private sealed class OneAttemptTooMany : QueueRules
    {
        public override bool HasAttemptsLeft(int deliveryCount, int limit) => deliveryCount <= limit;
    }

    private sealed class StartPassesOpenRecords : QueueRules
    {
        public override long StartOffset(long? firstOpen, long endOffset) => endOffset;
    }

    private sealed class DeliveriesNotStored : QueueRules
    {
        public override bool StoresDeliveries => false;
    }

    private sealed class AcceptsNotStored : QueueRules
    {
        public override bool Stores(DeliveryState state) => state != DeliveryState.Acknowledged;
    }

    private sealed class ArchivingNotStored : QueueRules
    {
        public override bool Stores(DeliveryState state) => state != DeliveryState.Archived;
    }

    private sealed class FailOverUsesAnAttempt : QueueRules
    {
        public override int StoredCountWhileHeld(int deliveryCount) => deliveryCount;
    }

    private sealed class StallUsesAnAttempt : QueueRules
    {
        public override bool ExcusesLocks => false;
    }

    private sealed class IgnoresTruncation : QueueRules
    {
        public override bool FollowsTruncation => false;
    }

    private sealed class KeysOvertake : QueueRules
    {
        public override bool WaitsForEarlierOfKey => false;
    }

    private sealed class NewLeaderDoesNotWait : QueueRules
    {
        public override long WaitAfterLoadingMs(long wholeMs) => 0;
    }
}
