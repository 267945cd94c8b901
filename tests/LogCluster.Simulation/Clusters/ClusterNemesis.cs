using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Injects faults into a cluster, one after the other, or overlapping if the plan says so. It damages disks only while the cluster is
/// healthy, so that the other nodes still have everything. One of them may be down for a while.
/// </summary>
internal sealed class ClusterNemesis(SimulatedWorld world, SimulatedCluster cluster, ClusterPlan plan)
{
    private const int DownMsMin = 100;
    private const int DownMsMax = 7_000;
    private const int GapMsMax = 2_500;
    private const int HoldMsMax = 9_000;
    private const int PauseMsMax = 12_000;
    private const int ChangesMax = 60;

    /// <summary>A node has read all its logs again after this time.</summary>
    private const int ScrubMsMax = 3_000;

    /// <summary>An operator waits this long for a healthy cluster, before and after work on a disk.</summary>
    private static readonly TimeSpan HealthyMax = TimeSpan.FromSeconds(60);

    /// <summary>A supervisor kills a node that has not stopped after this time.</summary>
    private static readonly TimeSpan StopMax = TimeSpan.FromSeconds(35);

    private readonly SimulatedNode _self = world.Nemesis = world.AddNode("nemesis");
    private readonly Random _random = new(world.Random.Next());
    private readonly SortedSet<int> _busy = [];

    private NetworkFaults Network => new(world, cluster, _random, Delay);

    /// <summary>Injects all faults of the plan. Completes when they are over.</summary>
    public Task Start() => _self.Run(RunAsync);

    public Task Inject(ClusterFault fault) => _self.Run(() => InjectAsync(fault));

    /// <summary>Repairs all faults. Completes when the cluster is healthy.</summary>
    public Task Repair() => _self.Run(RepairAsync);

    public Task StartAll() =>
        _self.Run(async () =>
        {
            foreach (var id in cluster.Ids)
                _ = cluster[id].Launch();
            await WaitUntilHealthyAsync();
        });

    private Task Delay(int milliseconds) => Task.Delay(TimeSpan.FromMilliseconds(milliseconds), _self.Time);

    private async Task RunAsync()
    {
        TroubleBucket(plan.BucketFaultOdds);
        var running = new List<Task>();
        for (var i = 0; i < plan.FaultCount; i++)
        {
            await Delay(_random.Next(50, GapMsMax));
            var fault = plan.Faults[_random.Next(plan.Faults.Count)];
            // The other nodes must have everything before a disk is damaged.
            var isAlone = fault >= ClusterFault.BitFlips;
            if (isAlone)
                await Task.WhenAll(running);
            running.Add(InjectAsync(fault));
            if (isAlone || !plan.Overlaps || _random.Next(3) == 0)
                await Task.WhenAll(running);
        }

        await Task.WhenAll(running);
        await Delay(_random.Next(50, GapMsMax));
    }

    private async Task RepairAsync()
    {
        world.Links.OpenAll();
        world.Links.Quality = null;
        TroubleBucket(odds: 0);
        foreach (var id in cluster.Ids)
        {
            cluster[id].Machine.ClockSkew = TimeSpan.Zero;
            if (!cluster[id].IsAlive)
                await RestartAsync(id, powerLoss: false);
        }

        await WaitUntilHealthyAsync();
    }

    private async Task<bool> WaitUntilHealthyAsync()
    {
        var began = world.Now;
        while (cluster.FindProblem() is not null)
        {
            if (world.Now - began > HealthyMax)
                return false;
            await Delay(100);
        }

        return true;
    }

    private async Task InjectAsync(ClusterFault fault)
    {
        world.Trace($"nemesis: {fault}");
        switch (fault)
        {
            case ClusterFault.KillOne or ClusterFault.PowerLossOfOne:
                await CrashAsync([AnyNode()], fault == ClusterFault.PowerLossOfOne);
                break;
            case ClusterFault.KillLeader:
                await CrashAsync([cluster.AnyLeader(_random)], powerLoss: false);
                break;
            case ClusterFault.KillMinority or ClusterFault.PowerLossOfMinority:
                await CrashAsync(RandomNodes((cluster.Ids.Count - 1) / 2), fault == ClusterFault.PowerLossOfMinority);
                break;
            case ClusterFault.KillAll or ClusterFault.PowerLossOfAll:
                await CrashAsync(RandomNodes(cluster.Ids.Count), fault == ClusterFault.PowerLossOfAll);
                break;
            case ClusterFault.SilentPowerLoss:
                await SilentPowerLossAsync(AnyNode());
                break;
            case ClusterFault.CrashWhileWriting:
                await CrashWhileWritingAsync(AnyNode());
                break;
            case ClusterFault.CleanRestart:
                await CleanRestartAsync(AnyNode());
                break;
            case ClusterFault.RollingRestart:
                foreach (var id in RandomNodes(cluster.Ids.Count))
                {
                    await CleanRestartAsync(id);
                    await WaitUntilHealthyAsync();
                }

                break;
            case ClusterFault.DeathOfTheLastInSync:
                await DeathOfTheLastInSyncAsync();
                break;
            case ClusterFault.PauseLeader or ClusterFault.PauseController or ClusterFault.PauseOne:
                await PauseAsync(fault);
                break;
            case ClusterFault.SlowDisk:
                await SlowDiskAsync(AnyNode());
                break;
            case ClusterFault.ClockJump:
                cluster[AnyNode()].Machine.ClockSkew += TimeSpan.FromMilliseconds(_random.Next(-3_600_000, 3_600_000));
                break;
            case ClusterFault.WriteError or ClusterFault.FlushError or ClusterFault.DiskFull or ClusterFault.BrokenDirectory:
                await DiskErrorAsync(AnyNode(), fault);
                break;
            case ClusterFault.NoRoomForPartitions:
                await NoRoomAsync(AnyNode());
                break;
            case ClusterFault.BitFlips or ClusterFault.TruncatedFiles or ClusterFault.StaleDirectory or ClusterFault.WipedDisk:
                await DamageAsync(fault);
                break;
            case ClusterFault.NewDiskAfterDeathOfAll:
                await NewDiskAfterDeathAsync(() => cluster.Ids);
                break;
            case ClusterFault.NewDiskAfterDeathOfReplicas:
                await NewDiskAfterDeathAsync(cluster.FindReplicasWithoutQuorum);
                break;
            case ClusterFault.UncleanElection:
                await UncleanElectionAsync();
                break;
            case ClusterFault.BucketTrouble:
                await BucketTroubleAsync();
                break;
            default:
                await Network.InjectAsync(fault, _random.Next(300, HoldMsMax));
                break;
        }

        world.Trace($"nemesis: end of {fault}");
    }

    private int AnyNode() => cluster.Ids.ElementAt(_random.Next(cluster.Ids.Count));

    private List<int> RandomNodes(int count) => [.. cluster.Ids.OrderBy(_ => _random.Next()).Take(count)];

    /// <summary>Leaves out nodes that another fault uses.</summary>
    private List<int> Reserve(IEnumerable<int> nodes) => [.. nodes.Where(_busy.Add)];

    private async Task CrashAsync(IEnumerable<int> nodes, bool powerLoss)
    {
        var taken = Reserve(nodes);
        foreach (var id in taken)
            cluster[id].Crash(powerLoss);
        await Task.WhenAll(taken.Select(ReturnAsync));
    }

    private async Task ReturnAsync(int id)
    {
        await Delay(_random.Next(DownMsMin, DownMsMax));
        Launch(id);
        _busy.Remove(id);
    }

    /// <summary>Sometimes the node crashes again while it starts.</summary>
    private void Launch(int id)
    {
        if (_random.Next(10) == 0)
        {
            cluster[id].Machine.Disk.Faults.CrashIn = _random.Next(1, ChangesMax);
            _ = WatchStartAsync(id);
        }

        _ = cluster[id].Launch();
    }

    private async Task WatchStartAsync(int id)
    {
        var life = cluster[id].Machine.Context;
        await Delay(_random.Next(500, 2_000));
        if (ReferenceEquals(life, cluster[id].Machine.Context) && _busy.Add(id))
        {
            cluster[id].Machine.Disk.Faults.CrashIn = 0;
            if (!cluster[id].IsAlive)
                await RestartAsync(id, powerLoss: _random.Next(2) == 0);
            _busy.Remove(id);
        }
    }

    private async Task RestartAsync(int id, bool powerLoss, bool isOrderly = false)
    {
        cluster[id].Crash(powerLoss, isOrderly);
        await Delay(_random.Next(DownMsMin, DownMsMax));
        _ = cluster[id].Launch();
    }

    private async Task SilentPowerLossAsync(int id)
    {
        if (!_busy.Add(id))
            return;
        foreach (var host in world.Nodes.Select(node => node.Name).ToList())
            world.Links.Block(cluster.NameOf(id), host);
        cluster[id].Crash(powerLoss: true);
        await Delay(_random.Next(DownMsMin, DownMsMax));
        foreach (var host in world.Nodes.Select(node => node.Name).ToList())
            world.Links.Open(cluster.NameOf(id), host);
        Launch(id);
        _busy.Remove(id);
    }

    private async Task CrashWhileWritingAsync(int id)
    {
        if (!_busy.Add(id))
            return;
        cluster[id].Machine.Disk.Faults.CrashIn = _random.Next(1, ChangesMax);
        for (var waitedMs = 0; waitedMs < 2_000 && cluster[id].IsAlive; waitedMs += 20)
            await Delay(20);
        await RestartAsync(id, powerLoss: _random.Next(2) == 0);
        _busy.Remove(id);
    }

    private async Task CleanRestartAsync(int id)
    {
        if (!_busy.Add(id))
            return;
        var isOrderly = cluster[id].IsUp && await cluster[id].StopAsync(_self, StopMax);
        await RestartAsync(id, powerLoss: isOrderly && _random.Next(2) == 0, isOrderly);
        _busy.Remove(id);
    }

    private async Task DeathOfTheLastInSyncAsync()
    {
        var leader = cluster.AnyLeader(_random);
        var taken = Reserve(RandomNodes(cluster.Ids.Count).OrderBy(id => id == leader));
        foreach (var id in taken)
        {
            cluster[id].Crash(powerLoss: false);
            await Delay(_random.Next(200, 6_000));
        }

        await Task.WhenAll(taken.OrderBy(_ => _random.Next()).ToList().Select(ReturnAsync));
    }

    private async Task UncleanElectionAsync()
    {
        if (_busy.Count > 0 || !await WaitUntilHealthyAsync())
            return;
        var partition = cluster.Truth.Newest.FindTopic(plan.Topics[0].Name)!.Partitions[0];
        var leader = partition.Leader.Value;
        var follower = partition.Replicas.First(replica => replica != partition.Leader).Value;
        if (Reserve([follower, leader]) is { Count: < 2 } taken)
        {
            _busy.ExceptWith(taken);
            return;
        }

        cluster[follower].Crash(powerLoss: false);
        await Delay(_random.Next(DownMsMax, 2 * DownMsMax));
        cluster[leader].Crash(powerLoss: false);
        await ReturnAsync(follower);
        await Delay(_random.Next(DownMsMax, 2 * DownMsMax));
        await ReturnAsync(leader);
    }

    private async Task BucketTroubleAsync()
    {
        TroubleBucket(odds: _random.Next(1, 4));
        await Delay(_random.Next(300, HoldMsMax));
        if (_random.Next(3) != 0)
            await InjectAsync(_random.Next(2) == 0 ? ClusterFault.KillLeader : ClusterFault.PauseLeader);
        TroubleBucket(plan.BucketFaultOdds);
    }

    /// <param name="odds">One of so many calls goes wrong; 0 for none.</param>
    private void TroubleBucket(int odds)
    {
        var faults = Enum.GetValues<BucketFault>();
        world.Bucket.Faults = (_, _) => odds > 0 && _random.Next(odds) == 0 ? faults[_random.Next(1, faults.Length)] : BucketFault.None;
    }

    private async Task PauseAsync(ClusterFault fault)
    {
        var id = fault switch
        {
            ClusterFault.PauseLeader => cluster.AnyLeader(_random),
            ClusterFault.PauseController => cluster.ActiveController ?? AnyNode(),
            _ => AnyNode(),
        };
        var durationMs = _random.Next(8) == 0 ? 30_000 : _random.Next(200, PauseMsMax);
        cluster[id].Machine.Pause(TimeSpan.FromMilliseconds(durationMs));
        await Delay(durationMs);
    }

    private async Task SlowDiskAsync(int id)
    {
        for (var stalls = _random.Next(2, 5); stalls > 0; stalls--)
        {
            cluster[id].Machine.Pause(TimeSpan.FromMilliseconds(_random.Next(300, 5_000)));
            await Delay(_random.Next(5_000, 6_000));
        }
    }

    private async Task DiskErrorAsync(int id, ClusterFault fault)
    {
        if (!_busy.Add(id))
            return;
        var node = cluster[id];
        node.HasDiskFault = true;
        if (fault == ClusterFault.WriteError)
            node.Machine.Disk.Faults.FailWriteIn = _random.Next(1, 20);
        else if (fault == ClusterFault.FlushError)
            node.Machine.Disk.Faults.FailFlushIn = _random.Next(1, 12);
        else if (fault == ClusterFault.BrokenDirectory)
            node.Machine.Disk.Faults.BrokenDirectory = SimulatedBroker.SecondDirectory;
        else
            node.Machine.Disk.Faults.CapacityBytes -= node.Machine.Disk.GetFreeBytes("/") - _random.Next(6_000);
        await Delay(_random.Next(300, 6_000));
        await RestartAsync(id, powerLoss: _random.Next(2) == 0);
        _busy.Remove(id);
    }

    private async Task NoRoomAsync(int id)
    {
        if (!_busy.Add(id))
            return;
        cluster[id].HadNoRoom = true;
        // As in the reserve of a real disk, the metadata log continues. For a truncation it also needs the checkpoints of its directory.
        cluster[id].Machine.Disk.Faults.IsFull = path => !DataFiles.IsMetadata(path) && !DataFiles.IsCheckpointOfLogs(path);
        await Delay(_random.Next(300, HoldMsMax));
        cluster[id].Machine.Disk.Faults.IsFull = null;
        _busy.Remove(id);
    }

    private async Task DamageAsync(ClusterFault fault)
    {
        var id = AnyNode();
        if (_busy.Count > 0 || !await WaitUntilHealthyAsync() || !_busy.Add(id))
            return;
        // If another node is down meanwhile, only the third one is intact.
        var away = _random.Next(3) == 0 ? CrashAsync([AnyNode()], powerLoss: false) : null;
        var damage = new DiskDamage(cluster[id].Machine.Disk, _random, keepsQuorum: plan.Roles[id - 1] == ClusterNodes.BothRoles, Trace)
        {
            SparesQuorum = away is not null,
        };
        var copy = damage.Copy();
        if (fault == ClusterFault.StaleDirectory)
            await Delay(_random.Next(500, 5_000));
        cluster[id].Crash(powerLoss: false);
        await Delay(_random.Next(DownMsMin, DownMsMax));
        cluster.Losses.OnMachineLost(id, isDamaged: true);
        Damage(damage, fault, copy);
        cluster[id].HasDiskFault = cluster[id].WasDamaged = true;
        var started = cluster[id].Launch();
        while (cluster[id].IsAlive && !started.IsCompleted)
            await Delay(50);
        if (!cluster[id].IsAlive)
        {
            // The node does not start with the damaged files, so it gets an empty disk, like a replaced machine.
            cluster[id].Crash(powerLoss: false);
            new DiskDamage(
                cluster[id].Machine.Disk,
                _random,
                keepsQuorum: damage.SparesQuorum && plan.Roles[id - 1] == ClusterNodes.BothRoles,
                Trace
            ).Wipe();
            _ = cluster[id].Launch();
        }

        cluster[id].HasDiskFault = false;
        await (away ?? Task.CompletedTask);
        // Damage to another node must wait until this one has found its own.
        await WaitUntilHealthyAsync();
        await Delay(ScrubMsMax);
        await WaitUntilHealthyAsync();
        _busy.Remove(id);
    }

    /// <param name="find">Finds the nodes that die together, once the cluster is healthy; null if there are none.</param>
    private async Task NewDiskAfterDeathAsync(Func<IReadOnlyCollection<int>?> find)
    {
        if (_busy.Count > 0 || !await WaitUntilHealthyAsync() || find() is not { } dying)
            return;
        var (replaced, powerLoss) = (dying.ElementAt(_random.Next(dying.Count)), _random.Next(2) == 0);
        var taken = Reserve(dying.OrderBy(_ => _random.Next()).ToList());
        cluster.Losses.OnDeathOf(taken);
        foreach (var id in taken)
            cluster[id].Crash(powerLoss);
        cluster.Losses.OnMachineLost(replaced, isDamaged: true);
        new DiskDamage(
            cluster[replaced].Machine.Disk,
            _random,
            keepsQuorum: plan.Roles[replaced - 1] == ClusterNodes.BothRoles,
            Trace
        ).Replace();
        // No node may lose power while it starts: the controller could not know which of them lost the end of its logs.
        await Task.WhenAll(
            taken.Select(async id =>
            {
                await Delay(_random.Next(DownMsMin, DownMsMax));
                _ = cluster[id].Launch();
                _busy.Remove(id);
            })
        );
        await WaitUntilHealthyAsync();
    }

    private void Trace(string what) => world.Trace($"nemesis: {what}");

    private static void Damage(DiskDamage damage, ClusterFault fault, IReadOnlyList<(string Path, byte[] Content)> copy)
    {
        switch (fault)
        {
            case ClusterFault.BitFlips:
                damage.FlipBits();
                break;
            case ClusterFault.TruncatedFiles:
                damage.Truncate();
                break;
            case ClusterFault.StaleDirectory:
                damage.Restore(copy);
                break;
            default:
                damage.Wipe();
                break;
        }
    }
}
