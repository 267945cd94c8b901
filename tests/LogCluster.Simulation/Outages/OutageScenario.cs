using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage;

namespace LogCluster.Simulation.Outages;

/// <summary>
/// Takes one of three nodes offline for much longer than delete.retention.ms, and may crash a node again during the catch-up. The replica
/// must rejoin the ISR under load, only with its backlog, and with the same <see cref="ServedState"/> as the other replicas.
/// </summary>
public sealed class OutageScenario
{
    private const int OutageCount = 3;

    private static readonly TimeSpan RecoveryMax = TimeSpan.FromSeconds(60);

    private static readonly (string Key, string Value)[] Settings =
    [
        ("log.roll.ms", "500"),
        ("log.cleaner.backoff.ms", "200"),
        ("log.cleaner.min.cleanable.ratio", "0"),
        ("log.cleaner.delete.retention.ms", "1000"),
        ("log.segment.delete.delay.ms", "0"),
        ("producer.id.expiration.ms", "2000"),
        ("transaction.partition.verification.enable", "false"),
        // With the slow network, a refetch then outlasts several compactions.
        ("replica.fetch.max.bytes", "1"),
    ];

    private readonly SimulatedWorld _world;
    private readonly SimulatedCluster _cluster;
    private readonly Workload _workload;
    private readonly TableWriter _writer;
    private long _comparedCount;

    private OutageScenario(SimulatedWorld world, string? bug)
    {
        var history = new ClusterHistory(world);
        var plan = ClusterPlan.Under(world.Random, []) with { Topics = [], MoreSettings = Settings };
        // Half of the seeds emulate a mixed cluster, in which the first nodes report no compaction marks.
        var silentCount = world.Random.Next(2) * world.Random.Next(1, 4);
        var injected = new ClusterBug
        {
            Probe = id => new() { Replication = context => context with { Rules = new InjectedOutageBugs(bug, id > silentCount) } },
        };
        (_world, _cluster) = (world, new(world, history, plan, injected));
        _workload = new(world, history, _cluster.Addresses);
        _writer = new(new(_cluster, _workload));
    }

    public static IEnumerable<string> Bugs => InjectedOutageBugs.Names;

    /// <summary>Runs one seed, with one of the <see cref="Bugs"/> or with none.</summary>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = false };
        var scenario = new OutageScenario(world, bug);
        var violation = SimulationResult.ViolationOf(seed, scenario.Run);
        return new(
            seed,
            violation,
            world.TraceHash,
            world.EventCount,
            scenario._writer.AcknowledgedCount,
            scenario._comparedCount,
            world.TraceLines
        );
    }

    private void Run()
    {
        _world.RunUntil(Task.WhenAll(_cluster.Ids.Select(id => _cluster[id].Launch())), RecoveryMax, "the start");
        _world.Links.Quality = new(DelayMsMin: 10, DelayMsMax: 40, LossPercent: 0);
        for (var outage = 0; outage < OutageCount; outage++)
        {
            _workload.IsEnding = false;
            var writing = _writer.Start();
            RunFor(3_000, 5_000);
            RunOutage(_world.Random.Next(1, 4));
            _workload.IsEnding = true;
            _world.RunUntil(writing, RecoveryMax, "the last write");
            CompareReplicas();
        }
    }

    private void RunOutage(int victim)
    {
        Crash(victim, powerLoss: _world.Random.Next(2) == 0);
        RunFor(8_000, 14_000);
        _ = _cluster[victim].Launch();
        if (_world.Random.Next(2) == 0)
        {
            RunFor(500, 5_000);
            var second = _world.Random.Next(1, 4);
            Crash(second, powerLoss: second == victim);
            RunFor(0, 4_000);
            _ = _cluster[second].Launch();
        }
        else
        {
            CheckJoin(victim);
        }

        _cluster.WaitUntilNo(_cluster.FindProblem, RecoveryMax);
    }

    private void CheckJoin(int victim)
    {
        if (PartitionOf(TableWriter.Backlog) is not { Leader.Value: > 0 and var leader } before || before.InSyncReplicas.Length == 3)
            return;
        var backlogEnd = LogOf(leader, TableWriter.Backlog).LogEndOffset;
        _cluster.WaitUntilNo(
            () => PartitionOf(TableWriter.Backlog).InSyncReplicas.Contains(new NodeId(victim)) ? null : $"node {victim} is not in the ISR",
            RecoveryMax
        );
        if (LogOf(victim, TableWriter.Backlog).LogEndOffset is var end && end < backlogEnd)
            throw _world.Fail($"node {victim} joined the ISR at offset {end}, so its election would discard records up to {backlogEnd}");
    }

    private void CompareReplicas()
    {
        _cluster.WaitUntilNo(_cluster.FindProblem, RecoveryMax);
        var leader = PartitionOf(TableWriter.Table).Leader.Value;
        var expected = ServedState.Of(LogOf(leader, TableWriter.Table));
        foreach (var id in _cluster.Ids)
        {
            var served = ServedState.Of(LogOf(id, TableWriter.Table));
            if (!served.SequenceEqual(expected))
                throw _world.Fail(
                    $"as the leader, node {id} would serve [{string.Join(", ", served.Except(expected))}], "
                        + $"but node {leader} serves [{string.Join(", ", expected.Except(served))}]"
                );
            _comparedCount += served.Count;
        }
    }

    private void Crash(int id, bool powerLoss)
    {
        _world.Trace($"nemesis: node {id} {(powerLoss ? "loses power" : "is killed")}");
        _cluster[id].Crash(powerLoss);
    }

    private void RunFor(int minMs, int maxMs) => _world.RunFor(TimeSpan.FromMilliseconds(_world.Random.Next(minMs, maxMs)));

    private PartitionImage PartitionOf(string topic) => _cluster.Truth.Newest.Topics[topic].Partitions[0];

    private PartitionLog LogOf(int id, string topic) => _cluster[id].Logs.Single(log => log.Partition.Topic == topic);
}
