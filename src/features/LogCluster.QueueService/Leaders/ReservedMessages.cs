using LogCluster.DeliveryEngine.Queues;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Holds the messages whose TTL ended while they fit the prefetch of one busy consumer. RabbitMQ would have sent them already, so they
/// count as unacknowledged, and the messages behind them can expire or go to other consumers. Use it under the window's lock.
/// </summary>
internal sealed class ReservedMessages : ConsumerHolder
{
    private readonly SortedSet<(long Offset, long RoomSinceMs)> _slots = [];

    public int Count => Unacknowledged.Count;

    /// <summary>Reserves the next available record for a prefetch slot that has been free since <c>roomSinceMs</c> (wall clock).</summary>
    public void Add(DeliveryWindow window, OpenRecord record, long roomSinceMs)
    {
        RemoveStale();
        window.Consumers.Deliver(record, this);
        _slots.Add((record.Offset, roomSinceMs));
    }

    /// <summary>Returns the message with the lowest offset, or null.</summary>
    public (OpenRecord Record, long RoomSinceMs)? First(DeliveryWindow window)
    {
        RemoveStale();
        return Count > 0 ? (window.Find(_slots.Min.Offset)!, _slots.Min.RoomSinceMs) : null;
    }

    /// <summary>Requeues the messages whose reservations have expired, and the newest messages in excess of <c>countMax</c>.</summary>
    public void Trim(DeliveryWindow window, long countMax)
    {
        while (First(window) is { } first && window.IsExpired(first.Record, first.RoomSinceMs))
            Release(window, _slots.Min);
        while (Count > Math.Max(countMax, 0))
            Release(window, _slots.Max);
    }

    private void Release(DeliveryWindow window, (long Offset, long RoomSinceMs) slot)
    {
        _slots.Remove(slot);
        _ = window.Consumers.Settle(this, [(slot.Offset, Settlement.Unseen)]);
    }

    /// <summary>Forgets the first slots if their messages have been delivered or settled.</summary>
    private void RemoveStale()
    {
        while (_slots.Count > 0 && !Unacknowledged.Contains(_slots.Min.Offset))
            _slots.Remove(_slots.Min);
    }
}
