using LogCluster.Coordinators.ShareStates;
using LogCluster.DeliveryEngine.Shipping;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The safety rules of queues, each a pure function. Production always uses these rules. Tests override one at a time, to prove that their
/// checks detect the resulting bug.
/// </summary>
public class QueueRules
{
    public static readonly QueueRules Default = new();

    /// <summary>A member whose lock has expired must not decide about a record that another one works on.</summary>
    public virtual bool MayAcknowledge(string holder, string member) => holder == member;

    /// <summary>A member has its record alone for the whole lock duration.</summary>
    public virtual long LockEndMs(long monotonicMs, int lockMs) => monotonicMs + lockMs;

    public virtual bool HasAttemptsLeft(int deliveryCount, int limit) => deliveryCount < limit;

    /// <summary>The next leader must not skip a record that is still open.</summary>
    public virtual long StartOffset(long? firstOpen, long endOffset) => firstOpen ?? endOffset;

    /// <summary>A delivery is stored before the member gets it, so the next leader knows which keys are in work.</summary>
    public virtual bool StoresDeliveries => true;

    /// <summary>The stored count lacks the running attempt, so a failover uses none.</summary>
    public virtual int StoredCountWhileHeld(int deliveryCount) => deliveryCount - 1;

    /// <summary>A lock that ends because of the broker uses no attempt.</summary>
    public virtual bool ExcusesLocks => true;

    /// <summary>After a truncation new records get old offsets, which must not count as done.</summary>
    public virtual bool FollowsTruncation => true;

    public virtual bool Stores(DeliveryState state) => true;

    public virtual bool WaitsForEarlierOfKey => true;

    /// <summary>A record stays for its whole TTL, which its own can shorten.</summary>
    public virtual long TtlMs(long ofRecord, long ofQueue) => Math.Min(ofRecord, ofQueue);

    /// <summary>A queue that drops its head keeps as many records as its limit allows.</summary>
    public virtual bool IsTooLong((long Count, long Bytes) room) => room.Count < 0 || room.Bytes < 0;

    public virtual bool OrdersByPriority => true;

    /// <summary>A record below the delivery mark of a former leader counts as redelivered.</summary>
    public virtual bool FlagsInherited => true;

    /// <summary>A consumer gets a record only when the next leader would flag it as redelivered.</summary>
    public virtual bool WaitsForDeliveryMarks => true;

    /// <summary>The state does not say when a backoff or a lock began, so a new leader waits for a whole one.</summary>
    public virtual long WaitAfterLoadingMs(long wholeMs) => wholeMs;

    public ShippingRules Shipping { get; init; } = ShippingRules.Default;
}
