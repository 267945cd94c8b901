using LogCluster.DeliveryEngine.Shipping;
using LogCluster.DeliveryEngine.Store;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// The safety rules of exchanges, each a pure function. Production always uses these rules. Tests override one at a time, to prove that
/// their checks detect the resulting bug.
/// </summary>
public class ExchangeRules : StoreRules
{
    public static readonly ExchangeRules Default = new();

    /// <summary>Unread records may cancel a message, so the time of an exchange stands at the last record that it has read.</summary>
    public virtual long HorizonMs(long wallClockMs, long readUpToMs) => Math.Min(wallClockMs, readUpToMs);

    /// <summary>The records of an aborted transaction never arrive.</summary>
    public virtual bool SkipsAborted => true;

    public virtual bool IsDuplicate(long ageMs, long windowMs) => ageMs < windowMs;

    /// <summary>A shipment leaves only when every successor will know of it.</summary>
    public virtual bool WaitsForCommit => true;

    public ShippingRules Shipping { get; init; } = ShippingRules.Default;

    /// <summary>Retention must spare the tables and roots that the store still needs.</summary>
    public virtual long DeletableBelow(long retainedFrom, long neededFrom) => Math.Min(retainedFrom, neededFrom);
}
