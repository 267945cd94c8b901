namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The owner of delivered, unsettled records in a <see cref="DeliveryWindow"/>: either an <see cref="Acquisition"/> (a share group member's
/// lock) or a <see cref="ConsumerHolder"/>. Only the window changes a holder's records.
/// </summary>
public abstract class Holder;

/// <summary>Holds the records pushed to one channel's consumers. These holds neither expire nor are stored.</summary>
public class ConsumerHolder : Holder
{
    /// <summary>The offsets that were delivered to this holder and are not settled.</summary>
    public IReadOnlySet<long> Unacknowledged => Offsets;

    internal HashSet<long> Offsets { get; } = [];
}
