namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Owns records of a <see cref="DeliveryWindow"/> until it settles them. There are two kinds: the lock of a share group's member, an
/// <see cref="Acquisition"/>, and a <see cref="ConsumerHolder"/>. Only the window changes what they hold.
/// </summary>
public abstract class Holder;

/// <summary>Holds the records pushed to one channel's consumers. These holds neither expire nor are stored.</summary>
public class ConsumerHolder : Holder
{
    /// <summary>The offsets that were delivered to this holder and are not settled.</summary>
    public IReadOnlySet<long> Unacknowledged => Offsets;

    internal HashSet<long> Offsets { get; } = [];
}
