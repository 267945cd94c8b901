namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Limits how many large messages a node's exchanges send concurrently while memory is short. Each message holds a ticket during its first
/// send attempt. Tickets expire, so a slow target delays other targets only briefly. Thread-safe.
/// </summary>
/// <param name="bytesMax">The byte limit for all tickets combined. The last ticket granted may exceed the limit.</param>
internal sealed class LargeShipments(long bytesMax, TimeProvider time)
{
    private static readonly TimeSpan TicketTimeMax = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly List<(Outbox Holder, long Bytes, long TakenAt)> _tickets = [];

    public bool TryBegin(Outbox holder, long bytes)
    {
        lock (_lock)
        {
            while (_tickets is [var oldest, ..] && time.GetElapsedTime(oldest.TakenAt) >= TicketTimeMax)
                _tickets.RemoveAt(0);
            if (_tickets.Sum(ticket => ticket.Bytes) > bytesMax)
                return false;
            _tickets.Add((holder, bytes, time.GetTimestamp()));
            return true;
        }
    }

    /// <summary>Releases the ticket of an outbox, if it has one.</summary>
    public void End(Outbox holder)
    {
        lock (_lock)
            _tickets.RemoveAll(ticket => ticket.Holder == holder);
    }
}
