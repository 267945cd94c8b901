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

    /// <summary>
    /// Returns the time up to which messages may fire. It stops at the last record read, because unread records may cancel a message.
    /// </summary>
    public virtual long HorizonMs(long wallClockMs, long readUpToMs) => Math.Min(wallClockMs, readUpToMs);

    /// <summary>Whether the exchange skips the records of aborted transactions.</summary>
    public virtual bool SkipsAborted => true;

    public virtual bool IsDuplicate(long ageMs, long windowMs) => ageMs < windowMs;

    /// <summary>Whether a shipment is sent only after its plan is replicated, so that every later leader knows it.</summary>
    public virtual bool WaitsForCommit => true;

    public ShippingRules Shipping { get; init; } = ShippingRules.Default;

    /// <summary>
    /// Returns the offset below which records may be deleted. Retention must spare the tables and roots that the store still needs.
    /// </summary>
    public virtual long DeletableBelow(long retainedFrom, long neededFrom) => Math.Min(retainedFrom, neededFrom);
}
