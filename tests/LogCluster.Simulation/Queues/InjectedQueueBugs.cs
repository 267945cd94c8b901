using LogCluster.Coordinators.ShareStates;
using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.Simulation.Queues;

/// <summary>All bugs that can be injected into share partitions, by name. A test asserts that the simulator catches each.</summary>
public static class InjectedQueueBugs
{
    private static readonly SortedDictionary<string, QueueFailpoints> All = new(StringComparer.Ordinal)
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

    internal static QueueFailpoints Find(string? name) => name is null ? QueueFailpoints.None : All[name];

    // The scenario amqp-limits injects these.
    internal sealed class ExpiresEarly : QueueFailpoints
    {
        public override long TtlMs(long ofRecord, long ofQueue) => Math.Min(ofRecord, ofQueue) / 2;
    }

    internal sealed class IgnoresOwnTtl : QueueFailpoints
    {
        public override long TtlMs(long ofRecord, long ofQueue) => ofQueue;
    }

    internal sealed class OneAttemptLess : QueueFailpoints
    {
        public override bool HasAttemptsLeft(int deliveryCount, int limit) => deliveryCount < limit - 1;
    }

    internal sealed class DropsOneMore : QueueFailpoints
    {
        public override bool IsTooLong((long Count, long Bytes) room) => room.Count <= 0 || room.Bytes < 0;
    }

    internal sealed class IgnoresPriorities : QueueFailpoints
    {
        public override bool OrdersByPriority => false;
    }

    internal sealed class FlagsNothingInherited : QueueFailpoints
    {
        public override bool FlagsInherited => false;
    }

    internal sealed class IgnoresMarks : QueueFailpoints
    {
        public override bool WaitsForDeliveryMarks => false;
    }

    private sealed class AnybodyMayAcknowledge : QueueFailpoints
    {
        public override bool MayAcknowledge(string holder, string member) => true;
    }

    private sealed class LocksEndEarly : QueueFailpoints
    {
        public override long LockEndMs(long monotonicMs, int lockMs) => monotonicMs + (lockMs / 2);
    }

    private sealed class OneAttemptTooMany : QueueFailpoints
    {
        public override bool HasAttemptsLeft(int deliveryCount, int limit) => deliveryCount <= limit;
    }

    private sealed class StartPassesOpenRecords : QueueFailpoints
    {
        public override long StartOffset(long? firstOpen, long endOffset) => endOffset;
    }

    private sealed class DeliveriesNotStored : QueueFailpoints
    {
        public override bool StoresDeliveries => false;
    }

    private sealed class AcceptsNotStored : QueueFailpoints
    {
        public override bool Stores(DeliveryState state) => state != DeliveryState.Acknowledged;
    }

    private sealed class ArchivingNotStored : QueueFailpoints
    {
        public override bool Stores(DeliveryState state) => state != DeliveryState.Archived;
    }

    private sealed class FailOverUsesAnAttempt : QueueFailpoints
    {
        public override int StoredCountWhileHeld(int deliveryCount) => deliveryCount;
    }

    private sealed class StallUsesAnAttempt : QueueFailpoints
    {
        public override bool ExcusesLocks => false;
    }

    private sealed class IgnoresTruncation : QueueFailpoints
    {
        public override bool FollowsTruncation => false;
    }

    private sealed class KeysOvertake : QueueFailpoints
    {
        public override bool WaitsForEarlierOfKey => false;
    }

    private sealed class NewLeaderDoesNotWait : QueueFailpoints
    {
        public override long WaitAfterLoadingMs(long wholeMs) => 0;
    }
}
