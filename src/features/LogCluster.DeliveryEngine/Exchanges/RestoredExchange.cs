using LogCluster.Core;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>Prepares an exchange partition for use after a restore from backup (docs/internals/backup.md).</summary>
public static class RestoredExchange
{
    /// <summary>
    /// Rewinds an exchange to its state at an offset, so that it repeats all later work. Clears the stored ids and epochs of other topics,
    /// which a restore changes. Safe to retry. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="onlyTarget">The current name of the exchange's only target, which the restore may have renamed; or null.</param>
    /// <param name="translate">Returns a stored shipment with local ids, or null to cancel it.</param>
    public static void Rewind(
        Partition partition,
        LeaderEpoch epoch,
        long stateOffset,
        string? onlyTarget,
        Func<ExchangeState.StoredShipment, ExchangeState.StoredShipment?> translate,
        ExchangeServices services
    )
    {
        var store = new LogStore(new(partition, epoch, services.Cache, services.Runtime.Clock), services.Rules, stateOffset);
        var state = VersionPrefix.Decode<ExchangeState>(store.LoadedState) ?? new();
        state.Outboxes.ForEach(outbox => outbox.InFlight = outbox.InFlight is { } shipment ? translate(shipment) : null);
        if (
            onlyTarget is not null
            && state.Outboxes.DistinctBy(outbox => outbox.Topic.TrimEnd(Outbox.SidingMark), StringComparer.Ordinal).Count() == 1
        )
        {
            foreach (var outbox in state.Outboxes)
            {
                var name = outbox.Topic.EndsWith(Outbox.SidingMark) ? onlyTarget + Outbox.SidingMark : onlyTarget;
                store.Rename(Outbox.TreeNameOf(outbox.Topic), Outbox.TreeNameOf(name));
                outbox.Topic = name;
            }
        }

        (state.SourceId, state.SourceEpoch) = (Uuid.Zero, LeaderEpoch.None.Value);
        store.Commit(VersionPrefix.Encode(state), memoryBytesMax: 0);
    }
}
