using LogCluster.Metadata.Configuration;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Starts a clone of one of three controllers, and partitions the network so that the clone and its original each reach one other voter.
/// Only one side may have an active controller. The seed selects static or dynamic voters, and when the clone starts.
/// </summary>
public sealed class CloneScenario
{
    /// <summary>The injected bug: a controller votes without confirming that its address is its own.</summary>
    public const string Bug = "clone-votes";

    private const int VoterCount = 3;

    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(60);

    /// <summary>Long enough for a deposed leader to resign, and for an election.</summary>
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(12);

    private readonly SimulatedWorld _world;
    private readonly bool _hasBug;
    private readonly bool _hasStaticVoters;

    private CloneScenario(SimulatedWorld world, bool hasBug) =>
        (_world, _hasBug, _hasStaticVoters) = (world, hasBug, world.Random.Next(2) == 0);

    private enum CloneStart
    {
        BeforePartition,
        DuringPartition,
        WhileOriginalIsDown,
    }

    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = false };
        var violation = SimulationResult.ViolationOf(seed, new CloneScenario(world, bug == Bug).Run);
        return new(seed, violation, world.TraceHash, world.EventCount, 1, RecordsRead: 0, world.TraceLines);
    }

    private void Run()
    {
        var nodes = Enumerable.Range(1, VoterCount).Select(id => Controller(id, ClusterNodes.NameOf(id))).ToArray();
        _world.RunUntil(Task.WhenAll(nodes.Select(node => node.Launch())), WaitMax, "the start");
        _world.RunFor(Settling);
        var clonedId = _world.Random.Next(VoterCount) + 1;
        var (original, clone) = (nodes[clonedId - 1], Controller(clonedId, "clone"));
        var others = nodes.Where(node => node != original).ToArray();
        _world.Random.Shuffle(others);
        var start = (CloneStart)_world.Random.Next(Enum.GetValues<CloneStart>().Length);
        _world.Trace($"nemesis: cloning node {clonedId}; the clone starts {start}, static voters: {_hasStaticVoters}");

        original.Crash(powerLoss: false);
        var files = new DiskDamage(original.Machine.Disk, _world.Random, keepsQuorum: false, _world.Trace).Copy();
        clone.Machine.Disk.CreateDirectory(SimulatedBroker.DataDirectory);
        new DiskDamage(clone.Machine.Disk, _world.Random, keepsQuorum: false, _world.Trace).Restore(files);
        // The clone may terminate. So may an original that the clone has replaced, which is indistinguishable from a move.
        (clone.HasDiskFault, original.HasDiskFault) = (true, start == CloneStart.WhileOriginalIsDown);
        Launch(start == CloneStart.WhileOriginalIsDown ? clone : original);
        if (start != CloneStart.DuringPartition)
            Launch(start == CloneStart.WhileOriginalIsDown ? original : clone);

        SimulatedBroker[][] sides =
        [
            [original, others[0]],
            [clone, others[1]],
        ];
        foreach (var (one, other) in sides[0].SelectMany(one => sides[1].Select(other => (one.Machine.Name, other.Machine.Name))))
        {
            _world.Links.Block(one, other);
            _world.Links.Block(other, one);
        }

        if (start == CloneStart.DuringPartition)
            Launch(clone);
        _world.RunFor(Settling);
        if (Array.TrueForAll(sides, side => Array.Exists(side, node => node.IsActiveController)))
            throw _world.Fail("both sides of the network partition have an active controller");

        _world.Links.OpenAll();
        _world.RunFor(2 * Settling);
        if (original.IsUp == clone.IsUp)
            throw _world.Fail($"after the repair, {(clone.IsUp ? "both the clone and its original run" : "neither of the two runs")}");
        if (sides.SelectMany(side => side).Count(node => node.IsActiveController) != 1)
            throw _world.Fail("after the repair, the quorum does not have exactly one active controller");
    }

    private void Launch(SimulatedBroker node)
    {
        _ = node.Launch();
        _world.RunFor(TimeSpan.FromMilliseconds(_world.Random.Next(node.HasDiskFault ? 0 : 3_000, 10_000)));
    }

    private SimulatedBroker Controller(int id, string host)
    {
        var addresses = Enumerable
            .Range(1, VoterCount)
            .Select(voter => (Id: voter, Text: $"{ClusterNodes.NameOf(voter)}:{ClusterNodes.ControllerPort}"));
        (string, string)[] quorum = _hasStaticVoters
            ? [("controller.quorum.voters", string.Join(',', addresses.Select(voter => $"{voter.Id}@{voter.Text}")))]
            :
            [
                ("controller.quorum.bootstrap.servers", string.Join(',', addresses.Select(voter => voter.Text))),
                ("controller.quorum.auto.join.enable", "true"),
            ];
        var config = NodeConfig.Of([
            ("node.id", $"{id}"),
            ("process.roles", "controller"),
            ("listeners", $"CONTROLLER://{host}:{ClusterNodes.ControllerPort}"),
            ("controller.listener.names", "CONTROLLER"),
            ("log.dirs", SimulatedBroker.DataDirectory),
            ("logcluster.cluster.id", "the-cluster"),
            .. quorum,
        ]);
        return new(_world, host, config, bug: null) { Probe = new() { Node = new() { DetectsClones = !_hasBug } } };
    }
}
