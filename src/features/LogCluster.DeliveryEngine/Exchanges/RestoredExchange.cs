using LogCluster.Core;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>Prepares a partition of an exchange that was filled from a backup (decision 0027).</summary>
public static class RestoredExchange
{
    /// <summary>
    /// Commits the state that the exchange had at an offset again, so it repeats all that it has done since. The state forgets the ids
    /// and epochs of other topics, which a restore changes. It may be repeated. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="onlyTarget">The current name of its only target, which may have been restored under another name; or null.</param>
    public static void Rewind(Partition partition, LeaderEpoch epoch, long stateOffset, string? onlyTarget, ExchangeServices services)
    {
        var store = new LogStore(new(partition, epoch, services.Cache, services.Time), services.Rules, stateOffset);
        var state = VersionPrefix.Decode<ExchangeState>(store.LoadedState) ?? new();
        state.Outboxes.ForEach(outbox => outbox.InFlight = null);
        if (onlyTarget is not null && state.Outboxes is [var due])
        {
            store.Rename(Outbox.TreeNameOf(due.Topic), Outbox.TreeNameOf(onlyTarget));
            due.Topic = onlyTarget;
        }

        (state.SourceId, state.SourceEpoch) = (Uuid.Zero, LeaderEpoch.None.Value);
        store.Commit(VersionPrefix.Encode(state), memoryBytesMax: 0);
    }
}
