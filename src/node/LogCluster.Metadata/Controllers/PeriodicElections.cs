using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// The periodic elections of the leading controller. Leadership returns to preferred leaders (KIP-183), and partitions without a leader get
/// one, by an unclean election where the topic permits it. Each turn has a limit.
/// </summary>
internal sealed class PeriodicElections(ControllerState state)
{
    /// <summary>The maximum number of elections per turn, as in Kafka.</summary>
    private static int ElectionsPerTurnMax => Knob.Of(1_000);

    /// <summary>The delay before the next turn if elections remain.</summary>
    private const long NextTurnMs = 1;

    public void OnLeading(HostTimers timers)
    {
        Repeat(timers, config => Math.Min(config.LeaderImbalanceCheckIntervalSeconds, int.MaxValue) * 1_000, TryBalance);
        Repeat(timers, config => (long)config.UncleanLeaderElectionInterval.TotalMilliseconds, TryElectLeaderless);
    }

    private void Repeat(HostTimers timers, Func<NodeConfig, long> intervalMs, Func<List<IMetadataRecord>, bool> work)
    {
        Schedule(intervalMs(state.Defaults.Config));

        void Schedule(long afterMs) => timers.Schedule(afterMs, () =>
            {
                var records = new List<IMetadataRecord>();
                var isDone = work(records);
                Schedule(isDone ? intervalMs(state.Defaults.Config) : NextTurnMs);
                return new MetadataDecision<NoReply>(default, records);
            });
    }

    /// <summary>Elects preferred leaders that are in sync. False when there is more to do.</summary>
    private bool TryBalance(List<IMetadataRecord> records)
    {
        var view = state.View;
        if (!view.Config.AutoLeaderRebalanceEnable)
            return true;
        return new PartitionSweep(view, records, ElectionsPerTurnMax).Elect(state.Index.Imbalanced, (_, partition) =>
            partition.InSyncReplicas.Contains(partition.PreferredLeader) ? Election.Preferred : null
        );
    }

    private bool TryElectLeaderless(List<IMetadataRecord> records)
    {
        var view = state.View;
        return new PartitionSweep(view, records, ElectionsPerTurnMax).Elect(state.Index.Leaderless, (topic, _) => view.ElectionFor(topic));
    }
}
