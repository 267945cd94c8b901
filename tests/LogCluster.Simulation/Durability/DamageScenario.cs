using System.Text;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// Damages one file of a stopped or killed replica, and then makes that replica the leader. No other replica may lose a record or adopt a
/// wrong leader epoch. An only replica must retain its offsets, or stay offline.
/// </summary>
public sealed class DamageScenario
{
    internal const string Directory = $"{SimulatedBroker.DataDirectory}/{Topic}-0";

    private const string Topic = "t";
    private const int StartOffset = 10;
    private const int EndOffset = 60;

    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(15);

    private readonly SimulatedWorld _world;
    private readonly List<SimulatedBroker> _brokers = [];
    private readonly SimulatedBroker _controller;
    private readonly SimulatedNode _client;

    private DamageScenario(SimulatedWorld world, string? bug)
    {
        _world = world;
        var count = world.Random.Next(2) == 0 ? 1 : 3;
        string[] roles = [.. Enumerable.Repeat(ClusterNodes.BrokerRole, count), "controller"];
        for (var id = 1; id <= roles.Length; id++)
        {
            var config = ClusterNodes.Config(id, roles[id - 1], ClusterNodes.Voters(roles), SimulatedBroker.ShortIntervals);
            _brokers.Add(new(world, ClusterNodes.NameOf(id), config, id == 1 ? DamageBugList.Find(bug) : null));
        }

        _controller = _brokers[count];
        _brokers.RemoveAt(count);
        _client = world.AddNode("client");
    }

    private SimulatedBroker Victim => _brokers[0];

    private SimulatedDisk Disk => Victim.Machine.Disk;

    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = false };
        var violation = SimulationResult.ViolationOf(seed, new DamageScenario(world, bug).Run);
        return new(seed, violation, world.TraceHash, world.EventCount, EndOffset, RecordsRead: 0, world.TraceLines);
    }

    private void Run()
    {
        _world.RunUntil(Task.WhenAll(_brokers.Append(_controller).Select(node => node.Launch())), WaitMax, "the start");
        _world.RunUntil(_client.Run(WriteAsync), WaitMax, "the writes");
        _world.RunFor(TimeSpan.FromSeconds(2));
        var epoch = Victim.Logs.Single().LeaderEpochs.Latest;

        var isOrderly = false;
        if (_world.Random.Next(2) == 0)
            _world.RunUntil(_client.Run(async () => isOrderly = await Victim.StopAsync(_client)), WaitMax, "the clean stop");
        Victim.Crash(powerLoss: false, isOrderly);
        Damage(isOrderly);
        Victim.WasDamaged = true;
        _world.RunUntil(Victim.Launch(), WaitMax, "the restart");
        _world.RunFor(Settling);
        _world.RunUntil(
            _client.Run(() => SendAsync(new ElectLeadersRequest { TopicPartitions = null, TimeoutMs = 10_000 }, 2)),
            WaitMax,
            "the election"
        );
        _world.RunFor(Settling);

        if (_brokers.Count > 1 && Victim.Replicas is not [{ IsLeader: true, Faults.Damage: null }])
            throw _world.Fail("the damaged replica was not repaired, or does not lead");
        foreach (var (node, log) in _brokers.SelectMany(node => node.Logs.Select(log => (node.Machine.Name, log))))
        {
            if ((log.LogStartOffset, log.LogEndOffset) != (StartOffset, EndOffset))
                throw _world.Fail($"the log of {node} has the offsets from {log.LogStartOffset} to {log.LogEndOffset}");
            if (log.LeaderEpochs.EpochAt(StartOffset) != epoch)
                throw _world.Fail($"{node} has the leader epochs {string.Join(", ", log.LeaderEpochs.Entries)}");
        }
    }

    private void Damage(bool wasOrderly)
    {
        var segments = DataFiles.Files(Disk, Directory, ".log");
        switch (_world.Random.Next(wasOrderly ? 5 : 4))
        {
            case 0:
                Flip($"{SimulatedBroker.DataDirectory}/{OffsetCheckpoint.LogStartFile}", before: $"{Topic} 0 ");
                break;
            case 1:
                Flip($"{Directory}/{LeaderEpochCheckpoint.FileName}", before: "\n0 ");
                break;
            case 2:
                Flip(segments[^1], before: "record-");
                break;
            case var which:
                // Without a clean shutdown, the last segment may never have been flushed.
                var lost = which == 3 ? segments[0] : segments[^1];
                _world.Trace($"nemesis: deleting {lost}");
                Disk.DeleteFile(lost);
                break;
        }
    }

    /// <summary>Flips the bit of the digit after a text that turns 1 into 5.</summary>
    private void Flip(string path, string before)
    {
        var position = Disk.ReadAllBytes(path).AsSpan().IndexOf(Encoding.ASCII.GetBytes(before)) + before.Length;
        _world.Trace($"nemesis: flipping a bit of {path} at {position}");
        Disk.CorruptByte(path, position, mask: 4);
    }

    private async Task WriteAsync()
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = Topic,
            NumPartitions = -1,
            ReplicationFactor = -1,
        };
        topic.Assignments.Add(new() { BrokerIds = [.. Enumerable.Range(1, _brokers.Count)] });
        topic.Configs.Add(new() { Name = "internal.segment.bytes", Value = "2000" });
        topic.Configs.Add(new() { Name = "flush.policy", Value = _world.Random.Next(2) == 0 ? "group" : "async" });
        await SendAsync(new CreateTopicsRequest { Topics = [topic] }, version: 7);
        await Task.Delay(TimeSpan.FromSeconds(2), _client.Time);
        for (var i = 0; i < EndOffset; i++)
        {
            using var batch = new RecordBatchBuilder();
            batch.Append(SimulatedWorld.Epoch.ToUnixTimeMilliseconds(), "key"u8.ToArray(), Encoding.ASCII.GetBytes($"record-{i}"), []);
            var write = new ProduceRequest { Acks = -1, TimeoutMs = 10_000 };
            write.TopicData.Add(new() { Name = Topic, PartitionData = [new() { Records = batch.Build().ToArray() }] });
            await SendAsync(write, version: 12);
        }

        var trim = new DeleteRecordsRequest { TimeoutMs = 10_000 };
        trim.Topics.Add(new() { Name = Topic, Partitions = [new() { Offset = StartOffset }] });
        await SendAsync(trim, version: 2);
    }

    private async Task SendAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        using var client = new PeerClient(_client.SimulatedNetwork, "client", _client.Time);
        (await client.SendAsync(new PeerAddress(Victim.Machine.Address, ClusterNodes.BrokerPort), request, version, WaitMax)).Dispose();
    }
}
