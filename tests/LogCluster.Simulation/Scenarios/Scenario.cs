using LogCluster.Core;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Backups;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Consumers;
using LogCluster.Simulation.Durability;
using LogCluster.Simulation.Exchanges;
using LogCluster.Simulation.Groups;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Outages;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Quorum;
using LogCluster.Simulation.Registrations;
using LogCluster.Simulation.RocketMq;
using LogCluster.Simulation.Standbys;
using LogCluster.Simulation.Transactions;

namespace LogCluster.Simulation.Scenarios;

/// <summary>A scenario that runs a seed, with its name and the names of the bugs that can be injected into it.</summary>
public sealed record Scenario(string Name, Func<int, string?, bool, SimulationResult> Run, IReadOnlyList<string> Bugs)
{
    public static IReadOnlyList<Scenario> All { get; } =
    [
        new(
            "node",
            (seed, bug, keepTrace) => SingleNodeScenario.Run(seed, StorageBugList.Make(bug), keepTrace),
            [.. StorageBugList.All.Select(bug => bug.Name)]
        ),
        new("groups", GroupScenario.Run, [.. GroupBugList.Names]),
        new("positions", PositionScenario.Run, [.. PositionScenario.Bugs]),
        new("consumers", ConsumerScenario.Run, [.. InjectedMemberBugs.Names]),
        new("queues", QueueScenario.Run, [.. InjectedQueueBugs.Names]),
        new("share-defaults", ShareDefaultsScenario.Run, [.. ShareDefaultsScenario.Bugs]),
        new("exchanges", ExchangeScenario.Run, [.. InjectedExchangeBugs.Names]),
        new("amqp", AmqpScenario.Run, [.. AmqpScenario.Bugs]),
        new("rocketmq", RocketMqScenario.Run, [.. RocketMqScenario.Bugs]),
        new("amqp-selectors", SelectorScenario.Run, [.. SelectorScenario.Bugs]),
        new("amqp-limits", LimitScenario.Run, [.. LimitScenario.Bugs]),
        new("amqp-defaults", DefaultsScenario.Run, [.. DefaultsScenario.Bugs]),
        new("amqp-transactions", BankScenario.Run, [.. BankScenario.Bugs]),
        new("cluster", ClusterScenario.Run, [.. ClusterBugList.Names]),
        new("journal", ClusterScenario.RunWithJournal, ["counts-records-before-the-journal-is-flushed"]),
        new("reassignments", ClusterScenario.RunWithReassignments, []),
        new("unreplicated", ClusterScenario.RunUnreplicated, []),
        new("expansion", ClusterScenario.RunExpanding, []),
        new("network", (seed, _, keepTrace) => NetworkScenario.Run(seed, keepTrace), []),
        new("gateway", (seed, _, keepTrace) => GatewayScenario.Run(seed, keepTrace), []),
        new("transactions", TransactionScenario.Run, [.. TransactionBugList.Names]),
        new("power", PowerFailureScenario.Run, [.. PowerFailureScenario.Bugs]),
        new("durability", DurabilityScenario.Run, [.. DurabilityBugList.Names]),
        new("damage", DamageScenario.Run, [.. DamageBugList.Names]),
        new("clones", CloneScenario.Run, [CloneScenario.Bug]),
        new("outages", OutageScenario.Run, [.. OutageScenario.Bugs]),
        new("tiering", TieringScenario.Run, [.. TieringScenario.Bugs]),
        new("backup", BackupScenario.Run, [.. BackupScenario.Bugs]),
        new("standby", StandbyScenario.Run, [.. StandbyScenario.Bugs]),
        new("clocks", ClockScenario.Run, [ClockScenario.Bug]),
        new("schemas", SchemaScenario.Run, [.. SchemaScenario.Bugs]),
        new("quorum", QuorumScenario.Run, [.. QuorumBugList.Names]),
    ];

    public static Scenario? Find(string name) => All.FirstOrDefault(scenario => scenario.Name == name);
}

/// <summary>The result of one seed.</summary>
/// <param name="Violation">The violation that a checker found; null if there was none.</param>
public sealed record SimulationResult(
    int Seed,
    string? Violation,
    string TraceHash,
    long EventCount,
    long AcknowledgedRecords,
    long RecordsRead,
    IReadOnlyList<string> Trace
)
{
    /// <summary>Records that were acknowledged with acks=1.</summary>
    public long SingleCopyRecords { get; init; }

    /// <summary>Acknowledged acks=1 records that a change of the leader lost, which is allowed.</summary>
    public long SingleCopyRecordsLost { get; init; }

    /// <summary>
    /// How often every in-sync replica of a partition lost unflushed records, so that records acknowledged with acks=all may be gone.
    /// </summary>
    public int LegalLosses { get; init; }

    /// <summary>Runs a scenario with the knobs of its seed, and returns the violation that ended it; null if there was none.</summary>
    internal static string? ViolationOf(int seed, Action run)
    {
        try
        {
            Knob.With(SimulatedKnobs.Of(seed), run);
            return null;
        }
        catch (Exception e)
        {
            return e is SimulationException ? e.Message : $"unexpected: {e}";
        }
    }
}
