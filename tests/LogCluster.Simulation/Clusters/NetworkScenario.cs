using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Net;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Runs three controllers and two brokers with the default timeouts, in a network that is awkward but works. Names may resolve slowly or
/// have a silent first address, and a firewall may keep the controllers from the brokers. Then nodes die or move, the name server fails,
/// and idle connections vanish. No broker that runs may ever be fenced, and after each fault both brokers must serve promptly.
/// </summary>
public sealed class NetworkScenario
{
    private const int FaultCount = 4;
    private const string SilentAddress = "nowhere";

    private static readonly int[] Controllers = [1, 2, 3];
    private static readonly int[] Brokers = [4, 5];
    private static readonly TimeSpan StartMax = TimeSpan.FromSeconds(45);

    /// <summary>Longer than a session, so a broker that does not find the new controller is fenced within it.</summary>
    private static readonly TimeSpan DownTime = TimeSpan.FromSeconds(15);

    private readonly SimulatedWorld _world;
    private readonly SimulatedNode _client;
    private readonly SortedDictionary<int, SimulatedBroker> _nodes = [];

    /// <summary>The epochs of the registrations that were unfenced, and whose process still runs.</summary>
    private readonly SortedDictionary<int, long> _healthy = [];
    private MetadataImage _image = MetadataImage.Empty;
    private int _topicCount;

    private NetworkScenario(SimulatedWorld world)
    {
        (_world, _client) = (world, world.AddNode("client"));
        string[] roles = [.. Controllers.Select(_ => "controller"), .. Brokers.Select(_ => ClusterNodes.BrokerRole)];
        foreach (var id in Controllers.Concat(Brokers))
        {
            var config = ClusterNodes.Config(id, roles[id - 1], ClusterNodes.Voters(roles), [("min.insync.replicas", "2")]);
            _nodes[id] = new SimulatedBroker(world, ClusterNodes.NameOf(id), config, bug: null) { Probe = new() { Published = OnImage } };
        }
    }

    private enum Fault
    {
        ControllerDies,
        ControllerDiesWithoutNameServer,
        ControllerDiesWhileBrokerPauses,
        ControllerMoves,
        BrokerMoves,
        IdleConnectionsVanish,
    }

    /// <summary>One lookup and one attempt in vain may be needed, but no request may wait for its timeout of 30 s.</summary>
    private TimeSpan ServiceMax => _world.Names.Delay + TimeSpan.FromSeconds(6);

    public static SimulationResult Run(int seed, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = false };
        var scenario = new NetworkScenario(world);
        var violation = SimulationResult.ViolationOf(seed, scenario.Run);
        return new(seed, violation, world.TraceHash, world.EventCount, scenario._topicCount, RecordsRead: 0, world.TraceLines);
    }

    private void Run()
    {
        DrawNetwork();
        Start([.. _nodes.Keys]);
        CheckService("the start");
        foreach (var fault in _world.Random.GetItems(Enum.GetValues<Fault>(), FaultCount))
        {
            _world.RunFor(TimeSpan.FromMilliseconds(_world.Random.Next(4_000, 8_000)));
            _world.Trace($"nemesis: {fault}");
            Inject(fault);
            CheckService($"{fault}");
        }
    }

    private void DrawNetwork()
    {
        var random = _world.Random;
        if (random.Next(2) == 0)
            _world.Names.Delay = TimeSpan.FromSeconds(5);
        _world.Links.Unplug(SilentAddress);
        foreach (var name in _nodes.Keys.Select(ClusterNodes.NameOf))
            _world.Names.Set(name, random.Next(3) == 0 ? [SilentAddress, name] : [name]);
        var action = random.GetItems(Enum.GetValues<FirewallAction>(), 1)[0];
        _world.Links.Firewall = (from, to) =>
            to.Port == ClusterNodes.BrokerPort && Controllers.Any(id => ClusterNodes.NameOf(id) == from) ? action : FirewallAction.Accept;
        _world.Trace($"plan: lookups take {_world.Names.Delay}, the firewall says {action}");
    }

    private void Inject(Fault fault)
    {
        var broker = Brokers[_world.Random.Next(Brokers.Length)];
        if (fault == Fault.IdleConnectionsVanish)
        {
            _nodes[broker].Machine.SimulatedNetwork.DropIdle(TimeSpan.FromSeconds(1));
            return;
        }

        var victim = fault == Fault.BrokerMoves ? broker : Controllers.First(id => _nodes[id].IsActiveController);
        _world.Names.IsDown = fault == Fault.ControllerDiesWithoutNameServer;
        if (fault == Fault.ControllerDiesWhileBrokerPauses)
            _nodes[broker].Machine.Pause(TimeSpan.FromSeconds(3));
        if (fault is Fault.ControllerMoves or Fault.BrokerMoves)
            _nodes[victim].Machine.Move();
        _healthy.Remove(victim);
        _nodes[victim].Crash(powerLoss: false);
        if (victim != broker)
            _world.RunFor(DownTime);
        _world.Names.IsDown = false;
        Start([victim]);
    }

    private void Start(int[] ids)
    {
        _world.RunUntil(Task.WhenAll(ids.Select(id => _nodes[id].Launch())), StartMax, $"the start of node {string.Join(", ", ids)}");
        foreach (var id in ids.Intersect(Brokers))
            _healthy[id] = _image.Brokers[new NodeId(id)].Epoch;
    }

    private void OnImage(MetadataImage image)
    {
        if (image.NextOffset <= _image.NextOffset)
            return;
        _image = image;
        foreach (var (id, epoch) in _healthy)
        {
            if (image.Brokers[new NodeId(id)] is var broker && (broker.IsFenced || broker.Epoch != epoch))
                throw _world.Fail($"broker {id} is healthy, but was fenced");
        }
    }

    private void CheckService(string after)
    {
        foreach (var id in Brokers)
            _world.RunUntil(_client.Run(() => WriteNewTopicAsync(id)), ServiceMax, $"a write to a new topic of broker {id} after {after}");
    }

    /// <summary>Needs the broker's connection to the controller, and the other broker's connection to this one.</summary>
    private async Task WriteNewTopicAsync(int leader)
    {
        var (name, address) = ($"topic-{_topicCount}", new PeerAddress(_nodes[leader].Machine.Address, ClusterNodes.BrokerPort));
        using var client = new BrokerClient(
            await _client.SimulatedNetwork.DialAsync(address, CancellationToken.None),
            "client",
            _client.Time
        );
        var creation = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };
        creation.Assignments.Add(new() { BrokerIds = [.. Brokers.OrderBy(id => id != leader)] });
        (await client.SendAsync(new CreateTopicsRequest { Topics = [creation] }, version: 7, StartMax)).Dispose();

        using var batch = new RecordBatchBuilder();
        batch.Append(SimulatedWorld.Epoch.ToUnixTimeMilliseconds(), "key"u8.ToArray(), "value"u8.ToArray(), []);
        var write = new ProduceRequest { Acks = -1, TimeoutMs = 1_000 };
        write.TopicData.Add(new() { Name = name, PartitionData = [new() { Records = batch.Build().ToArray() }] });
        while (true)
        {
            using var response = await client.SendAsync(write, version: 12, StartMax);
            if (response.Body.Responses[0].PartitionResponses[0].ErrorCode == ErrorCode.None)
                break;
            await Task.Delay(TimeSpan.FromMilliseconds(100), _client.Time);
        }

        _topicCount++;
    }
}
