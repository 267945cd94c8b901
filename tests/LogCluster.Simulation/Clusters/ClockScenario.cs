using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Steps the wall clock of one node at a time beyond the retention period, while nodes crash or lose their network. No replica may delete
/// the topic's record. Finally all clocks step together, and every replica must delete it.
/// </summary>
public sealed class ClockScenario
{
    /// <summary>The injected bug: each node trusts its wall clock.</summary>
    public const string Bug = "trusts-its-own-clock";

    private const string Topic = "t";
    private const int StepCount = 4;

    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(60);

    private readonly SimulatedWorld _world;
    private readonly List<SimulatedBroker> _nodes = [];

    private ClockScenario(SimulatedWorld world, bool hasBug)
    {
        _world = world;
        string[] roles =
            world.Random.Next(2) == 0
                ? [ClusterNodes.BothRoles, ClusterNodes.BrokerRole]
                : [.. Enumerable.Repeat(ClusterNodes.BothRoles, 3)];
        (string, string)[] settings =
        [
            ("log.initial.task.delay.ms", "0"),
            ("log.retention.check.interval.ms", "500"),
            ("logcluster.clock.trusted", $"{hasBug}"),
        ];
        for (var id = 1; id <= roles.Length; id++)
        {
            var config = ClusterNodes.Config(id, roles[id - 1], ClusterNodes.Voters(roles), settings);
            _nodes.Add(new(world, ClusterNodes.NameOf(id), config, bug: null));
        }
    }

    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = false };
        var violation = SimulationResult.ViolationOf(seed, new ClockScenario(world, bug == Bug).Run);
        return new(seed, violation, world.TraceHash, world.EventCount, 1, RecordsRead: 0, world.TraceLines);
    }

    private void Run()
    {
        _world.RunUntil(Task.WhenAll(_nodes.Select(node => node.Launch())), WaitMax, "the start");
        var client = _world.AddNode("client");
        _world.RunUntil(client.Run(() => WriteAsync(client)), WaitMax, "the write");
        for (var i = 0; i < StepCount; i++)
        {
            Step(AnyNode());
            RequireLogStart(0);
        }

        _nodes.ForEach(node => node.Machine.ClockSkew = TimeSpan.FromDays(30));
        _world.RunFor(TimeSpan.FromSeconds(20));
        RequireLogStart(1);
    }

    private SimulatedBroker AnyNode() => _nodes[_world.Random.Next(_nodes.Count)];

    private void Step(SimulatedBroker node)
    {
        node.Machine.ClockSkew = TimeSpan.FromDays(_world.Random.Next(8, 400));
        _world.Trace($"nemesis: the clock of {node.Machine.Name} is {node.Machine.ClockSkew} ahead");
        var victim = AnyNode();
        if (_world.Random.Next(2) == 0)
        {
            victim.Crash(powerLoss: false);
            _world.RunFor(TimeSpan.FromMilliseconds(_world.Random.Next(5_000)));
            _world.RunUntil(victim.Launch(), WaitMax, "the restart");
        }
        else if (victim != node)
        {
            _world.Links.Block(victim.Machine.Name, node.Machine.Name);
        }

        _world.RunFor(TimeSpan.FromMilliseconds(_world.Random.Next(12_000)));
        node.Machine.ClockSkew = TimeSpan.Zero;
        _world.Links.OpenAll();
    }

    private void RequireLogStart(long offset)
    {
        foreach (var node in _nodes)
        {
            if (node.Logs.Single().LogStartOffset is var start && start != offset)
                throw _world.Fail($"the log of {node.Machine.Name} starts at offset {start} instead of {offset}");
        }
    }

    private async Task WriteAsync(SimulatedNode machine)
    {
        var leader = new PeerAddress(_nodes[0].Machine.Address, ClusterNodes.BrokerPort);
        using var client = new BrokerClient(
            await machine.SimulatedNetwork.DialAsync(leader, CancellationToken.None),
            "client",
            machine.Time
        );
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = Topic,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };
        topic.Assignments.Add(new() { BrokerIds = [.. Enumerable.Range(1, _nodes.Count)] });
        (await client.SendAsync(new CreateTopicsRequest { Topics = [topic] }, version: 7, WaitMax)).Dispose();
        await Task.Delay(TimeSpan.FromSeconds(2), machine.Time);

        using var batch = new RecordBatchBuilder();
        batch.Append(SimulatedWorld.Epoch.ToUnixTimeMilliseconds(), "key"u8.ToArray(), "value"u8.ToArray(), []);
        var write = new ProduceRequest { Acks = -1, TimeoutMs = 10_000 };
        write.TopicData.Add(new() { Name = Topic, PartitionData = [new() { Records = batch.Build().ToArray() }] });
        (await client.SendAsync(write, version: 12, WaitMax)).Dispose();
    }
}
