using LogCluster.Core;
using LogCluster.Messaging.Store;

namespace LogCluster.Messaging.Exchanges;

/// <summary>The rules behind the promises of an exchange. Only the simulator replaces them, to prove that its checks notice.</summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
public class ExchangeRules : StoreRules
#pragma warning restore CA1852
{
    public static readonly ExchangeRules Right = new();

    /// <summary>Unread records may cancel a message, so the time of an exchange stands at the last record that it has read.</summary>
    public virtual long HorizonMs(long nowMs, long readUpToMs) => Math.Min(nowMs, readUpToMs);

    /// <summary>The records of an aborted transaction never arrive.</summary>
    public virtual bool SkipsAborted => true;

    public virtual bool IsDuplicate(long ageMs, long windowMs) => ageMs < windowMs;

    /// <summary>A shipment leaves only when every successor will know of it.</summary>
    public virtual bool WaitsForCommit => true;

    /// <summary>Only the same producer id and sequence let a target recognise records that it has already.</summary>
    public virtual bool RepeatsShipments => true;

    public virtual bool IsShipped(ErrorCode result) => result == ErrorCode.None;

    /// <summary>Retention must spare the tables and roots that the store still needs.</summary>
    public virtual long DeletableBelow(long retainedFrom, long neededFrom) => Math.Min(retainedFrom, neededFrom);
}
