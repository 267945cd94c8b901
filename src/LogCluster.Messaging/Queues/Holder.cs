namespace LogCluster.Messaging.Queues;

/// <summary>
/// Has records of a <see cref="DeliveryWindow"/> in work. There are two kinds: the lock of a share group's member, an
/// <see cref="Acquisition"/>, and a <see cref="ConsumerHolder"/>. Only the window changes what they hold.
/// </summary>
public abstract class Holder;

/// <summary>
/// Holds the records that were pushed to the consumers of one channel. No clock takes them away, and they are not stored.
/// </summary>
public class ConsumerHolder : Holder
{
    /// <summary>The offsets that it has got and has not settled.</summary>
    public IReadOnlySet<long> Unacknowledged => Offsets;

    internal HashSet<long> Offsets { get; } = [];
}

/// <summary>How a consumer ends its work on a record. The numbers travel between nodes.</summary>
public enum Settlement : sbyte
{
    Accepted,
    Rejected,

    /// <summary>It goes back to its old place, and counts as delivered before.</summary>
    Requeued,

    /// <summary>It goes back as it was, because it never reached a consumer.</summary>
    Unseen,

    /// <summary>The log no longer has it.</summary>
    Missing,
}
