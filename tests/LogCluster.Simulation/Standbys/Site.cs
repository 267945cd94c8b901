using LogCluster.Broker.Parts;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Standbys;

/// <summary>One cluster of a standby pair, with the faults that only this scenario injects.</summary>
internal sealed class Site
{
    private readonly SimulatedWorld _world;
    private readonly SimulatedNode _machine;

    public Site(SimulatedWorld world, NodeProbe probe, string name)
    {
        // No clock jumps, because the guarantees refer to a time.
        var plan = MessageScenario.Plan(
            world.Random,
            [LossyProducer.Topic],
            excluded: [ClusterFault.ClockJump],
            ("amqp.listeners", $"PLAINTEXT://:{AmqpClient.Port}"),
            ("log.roll.ms", "8000"),
            ("log.cleaner.backoff.ms", "2000"),
            ("logcluster.scrub.interval.ms", "600000")
        );
        plan = plan with { Site = name, FaultCount = world.Random.Next(3), Topics = [plan.Topics[0] with { ElectsUnclean = true }] };
        (_world, _machine, Workload) = (world, world.AddNode("nemesis"), MessageScenario.Create(world, probe, plan));
        Nemesis = new(world, Cluster, plan);
    }

    public ClusterWorkload Workload { get; }

    public ClusterNemesis Nemesis { get; }

    public SimulatedCluster Cluster => Workload.Cluster;

    public MetadataImage Image => Cluster.Truth.Newest;

    /// <summary>Returns whether an operator's command allows this cluster to discard records of a topic now.</summary>
    public Predicate<string> MayDiscard { get; set; } = _ => false;

    private Random Random => _machine.Random;

    /// <summary>Sometimes crashes a node shortly after the next role change, which is inside a failback or a promotion.</summary>
    public Task CrashSoon() =>
        _machine.Run(async () =>
        {
            if (Random.Next(3) == 0)
                return;
            var (role, deadline) = (Image.Standby.Role, _world.Now + TimeSpan.FromSeconds(10));
            var skipped = Random.Next(2) == 0 ? StandbyRole.Switching : role;
            while ((Image.Standby.Role == role || Image.Standby.Role == skipped) && _world.Now < deadline)
                await Delay(5);
            await Delay(Random.Next(1 << Random.Next(4, 11)));
            ClusterFault[] faults =
            [
                ClusterFault.CrashWhileWriting,
                ClusterFault.PowerLossOfAll,
                ClusterFault.KillOne,
                ClusterFault.PauseOne,
            ];
            await Nemesis.Inject(Random.GetItems(faults, 1)[0]);
        });

    /// <summary>Cuts the links to the other site for a while.</summary>
    public Task DisturbLinks(Site other) =>
        _machine.Run(async () =>
        {
            await Delay(Random.Next(4_000));
            ChangeLinks(other, _world.Links.Block);
            await Delay(Random.Next(6_000));
            ChangeLinks(other, _world.Links.Open);
        });

    /// <summary>Applies a change to both directions of every link to the other site.</summary>
    public void ChangeLinks(Site other, Action<string, string> change)
    {
        foreach (var (own, foreign) in Cluster.Addresses.SelectMany(_ => other.Cluster.Addresses, ValueTuple.Create))
        {
            change(own.Host, foreign.Host);
            change(foreign.Host, own.Host);
        }
    }

    /// <summary>Makes the topic of the <see cref="LossyProducer"/> lose committed records.</summary>
    public Task LoseRecords() =>
        Nemesis.Inject(
            Image.Topics[LossyProducer.Topic].Partitions[0].Replicas.Length == 2
                ? ClusterFault.UncleanElection
                : ClusterFault.PowerLossOfAll
        );

    /// <summary>
    /// Restarts all nodes, after appending the records of <c>recover-quorum</c> to their metadata logs. The command itself requires a
    /// dynamic quorum.
    /// </summary>
    public void RecoverQuorum()
    {
        Cluster.WaitUntilNo(Cluster.FindProblem, TimeSpan.FromMinutes(2));
        var nodes = Cluster.Ids.Select(id => Cluster[id]).ToList();
        nodes.ForEach(node => node.Crash(powerLoss: false));
        if (nodes.TrueForAll(node => StoppedMetadataLog.EndOffsetOf(node.Machine) == Image.NextOffset))
        {
            _world.Trace("nemesis: quorum recovery");
            nodes.ForEach(node => StoppedMetadataLog.Append(node.Machine, MetadataImageRecords.AfterMetadataLoss(Image)));
        }

        nodes.ForEach(node => _ = node.Launch());
    }

    private Task Delay(int milliseconds) => Task.Delay(TimeSpan.FromMilliseconds(milliseconds), _machine.Time);
}
