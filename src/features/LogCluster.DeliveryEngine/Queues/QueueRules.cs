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

    /// <summary>
    /// Returns whether a member may acknowledge a record. After its lock expires, another member may be processing that record.
    /// </summary>
    public virtual bool MayAcknowledge(string holder, string member) => holder == member;

    /// <summary>Returns when a new lock expires. The member holds the record exclusively until then.</summary>
    public virtual long LockEndMs(long monotonicMs, int lockMs) => monotonicMs + lockMs;

    public virtual bool HasAttemptsLeft(int deliveryCount, int limit) => deliveryCount < limit;

    /// <summary>Returns whether a dead record goes to the router. A default delivery limit must not discard it.</summary>
    public virtual bool Routes(QueueSettings settings, DeathReason reason) => settings.Routes(reason);

    /// <summary>Returns whether a dead record goes to a dead-letter topic. Default settings must not discard it.</summary>
    public virtual bool Ships(QueueSettings settings, DeathReason reason) => settings.Ships(reason);

    /// <summary>Returns the offset below which the default retention may delete records, given a group's start offset.</summary>
    public virtual long ReleasedOffset(long startOffset) => Math.Max(startOffset, 0);

    /// <summary>Returns the start offset to store. The next leader must not skip a record that is still open.</summary>
    public virtual long StartOffset(long? firstOpen, long endOffset) => firstOpen ?? endOffset;

    /// <summary>Whether a delivery is stored before it is sent, so that the next leader knows which keys are being processed.</summary>
    public virtual bool StoresDeliveries => true;

    /// <summary>
    /// Returns the delivery count to store for a locked record. It excludes the current attempt, so a failover consumes no attempt.
    /// </summary>
    public virtual int StoredCountWhileHeld(int deliveryCount) => deliveryCount - 1;

    /// <summary>Whether a lock that expires because of the broker is exempt from the delivery count.</summary>
    public virtual bool ExcusesLocks => true;

    /// <summary>Whether the state is truncated with the log. New records then reuse old offsets, which must not count as done.</summary>
    public virtual bool FollowsTruncation => true;

    public virtual bool Stores(DeliveryState state) => true;

    public virtual bool WaitsForEarlierOfKey => true;

    /// <summary>Returns a record's effective TTL: the lower of its own TTL and the queue TTL.</summary>
    public virtual long TtlMs(long ofRecord, long ofQueue) => Math.Min(ofRecord, ofQueue);

    /// <summary>Returns whether a queue exceeds its length limit. A queue exactly at the limit drops nothing.</summary>
    public virtual bool IsTooLong((long Count, long Bytes) room) => room.Count < 0 || room.Bytes < 0;

    public virtual bool OrdersByPriority => true;

    /// <summary>Whether records below a former leader's delivery mark count as redelivered.</summary>
    public virtual bool FlagsInherited => true;

    /// <summary>Whether a delivery waits until the next leader would flag its record as redelivered.</summary>
    public virtual bool WaitsForDeliveryMarks => true;

    /// <summary>
    /// Returns how long a new leader honors an inherited lock or backoff: the full duration, because its start time is not stored.
    /// </summary>
    public virtual long WaitAfterLoadingMs(long wholeMs) => wholeMs;

    public ShippingRules Shipping { get; init; } = ShippingRules.Default;
}
