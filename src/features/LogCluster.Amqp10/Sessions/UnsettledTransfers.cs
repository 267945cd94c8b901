using LogCluster.Amqp10.Wire;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp10.Sessions;

/// <summary>The deliveries of a session that the client has not settled, by delivery id.</summary>
internal sealed class UnsettledTransfers
{
    private readonly Dictionary<uint, (ConsumeLink Link, ulong Tag)> _byId = [];

    /// <summary>Whether a link has closed with unsettled deliveries.</summary>
    private bool _hasRequeued;

    /// <summary>Whether a browser has received unsettled copies. They are not tracked, because their outcomes have no effect.</summary>
    public bool HasCopies { get; set; }

    public static bool IsOutcome(TypedValue state) => state.Descriptor is >= Descriptor.Accepted and <= Descriptor.Modified;

    public void Add(uint id, ConsumeLink link, ulong tag) => _byId[id] = (link, tag);

    /// <summary>Applies a disposition, and returns whether it may have settled a delivery. Unknown ids are ignored.</summary>
    public bool Settle(Disposition disposition, ClientTransaction? transaction)
    {
        var (count, distance) = (_byId.Count, disposition.Last - disposition.First);
        if (distance > int.MaxValue)
            throw Errors.InvalidField("the last delivery id of a disposition precedes the first");
        if (distance <= count)
        {
            for (var i = 0u; i <= distance; i++)
                Settle(disposition.First + i, disposition.State, transaction);
        }
        else
        {
            foreach (var i in DistancesFrom(disposition.First, distance))
                Settle(disposition.First + i, disposition.State, transaction);
        }

        // A missing delivery may have been requeued, so the sends that result from it must not commit.
        if (_hasRequeued && count - _byId.Count <= distance)
            transaction?.Fail("it acknowledges a message whose link was closed");
        return _byId.Count < count || HasCopies;
    }

    public void Forget(ConsumeLink link)
    {
        if (link.Endpoint.UnsettledCount == 0)
            return;
        foreach (var (id, _) in _byId.Where(entry => entry.Value.Link == link))
            _hasRequeued |= _byId.Remove(id);
        _byId.TrimExcess();
    }

    private List<uint> DistancesFrom(uint first, uint distanceMax) =>
        [.. _byId.Keys.Select(id => id - first).Where(distance => distance <= distanceMax).Order()];

    private void Settle(uint id, TypedValue state, ClientTransaction? transaction)
    {
        if (_byId.Remove(id, out var delivery))
            delivery.Link.Settle(delivery.Tag, state, transaction);
    }
}
