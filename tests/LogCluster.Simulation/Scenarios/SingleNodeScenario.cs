using LogCluster.Networking;
using LogCluster.Records;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.InjectedBugs;

namespace LogCluster.Simulation.Scenarios;

/// <summary>
/// Runs producers, readers and an admin on one node, while the nemesis injects faults. After the repair every client must finish in time.
/// Then an auditor reads all records, now and after two more restarts.
/// </summary>
public static class SingleNodeScenario
{
    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(3);

    /// <summary>The longest time that a client may take to finish after the repair: a request timeout and a few attempts.</summary>
    private static readonly TimeSpan ProgressMax = TimeSpan.FromSeconds(45);

    private static readonly FaultKind[] LastFaults =
    [
        FaultKind.PowerLoss,
        FaultKind.PowerLossAfterCleanStop,
        FaultKind.CleanRestart,
        FaultKind.ProcessKill,
    ];

    /// <param name="bug">A bug to inject into the node; null for none.</param>
    /// <param name="keepTrace">Keeps the lines of the trace to print them. The hash covers them in any case.</param>
    public static SimulationResult Run(int seed, StorageBug? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var history = new ClusterHistory(world);
        var violation = SimulationResult.ViolationOf(seed, () => Run(world, history, bug));
        return new SimulationResult(
            seed,
            violation,
            world.TraceHash,
            world.EventCount,
            history.AcknowledgedRecords,
            history.RecordsRead,
            world.TraceLines
        );
    }

    private static void Run(SimulatedWorld world, ClusterHistory history, StorageBug? bug)
    {
        var plan = ScenarioPlan.Of(world.Random);
        foreach (var topic in plan.Topics)
            world.Trace($"plan: {topic}");
        var broker = SimulatedBroker.Standalone(world, history, bug);
        var workload = new Workload(world, history, [new PeerAddress(broker.Machine.Name, SimulatedBroker.Port)]);
        var nemesis = new Nemesis(world, broker, workload, plan);
        world.RunUntil(nemesis.StartBroker(), ProgressMax, "the first start");

        List<Task> clients = [new AdminClient(workload, "admin", plan).Start()];
        for (var i = 0; i < plan.IdempotentProducers; i++)
            clients.Add(new ProducerClient(workload, $"idempotent-{i}", isIdempotent: true).Start());
        for (var i = 0; i < plan.PlainProducers; i++)
            clients.Add(new ProducerClient(workload, $"plain-{i}", isIdempotent: false).Start());
        for (var i = 0; i < plan.Readers; i++)
            clients.Add(new ReaderClient(workload, $"reader-{i}").Start());
        world.RunUntil(nemesis.Start(), WorkMax, "the work");

        workload.IsEnding = true;
        world.Trace("all faults are repaired");
        foreach (var client in clients)
            world.RunUntil(client, ProgressMax, "a client after the repair");
        Audit(world, workload, 0);
        for (var round = 1; round <= 2; round++)
        {
            world.RunUntil(nemesis.Inject(LastFaults[world.Random.Next(LastFaults.Length)]), ProgressMax, "a restart");
            Audit(world, workload, round);
        }
    }

    private static void Audit(SimulatedWorld world, Workload workload, int round) =>
        world.RunUntil(new AuditorClient(workload, $"auditor-{round}").Start(), ProgressMax, "reading everything");
}

/// <summary>The settings of a scenario, which follow from the seed.</summary>
public sealed record ScenarioPlan(
    IReadOnlyList<TopicPlan> Topics,
    int IdempotentProducers,
    int PlainProducers,
    int Readers,
    bool ChurnsTopics,
    int FaultCount,
    bool InjectsDiskErrors
)
{
    public static ScenarioPlan Of(Random random)
    {
        var churns = random.Next(2) == 0;
        var topics = Enumerable
            .Range(0, random.Next(1, 4))
            .Select(index => Topic($"topic-{index}", random, isStable: !churns || index == 0))
            .ToList();
        return new ScenarioPlan(
            topics,
            random.Next(1, 3),
            random.Next(0, 2),
            random.Next(1, 3),
            churns,
            random.Next(1, 6),
            random.Next(4) == 0
        );
    }

    private static TopicPlan Topic(string name, Random random, bool isStable)
    {
        var flushes = random.Next(6);
        int? flushMessages = flushes switch
        {
            0 => 1,
            1 => random.Next(2, 12),
            _ => null,
        };
        long? retentionBytes = isStable && random.Next(4) == 0 ? random.Next(4_000, 20_000) : null;
        CompressionCodec? codec = random.Next(3) == 0 ? (CompressionCodec)random.Next(5) : null;
        return new TopicPlan(
            name,
            PartitionCount: random.Next(1, 4),
            flushMessages,
            HasLogAppendTime: random.Next(3) == 0,
            retentionBytes,
            SegmentBytes: random.Next(4_000, 16_000),
            IndexIntervalBytes: random.Next(0, 800),
            codec,
            isStable
        )
        {
            FlushesInGroups = flushes > 2,
            FlushPolicy = flushes > 2 ? null : "async",
        };
    }
}
