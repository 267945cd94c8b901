using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

/// <summary>Cluster-wide power failures on real file systems.</summary>
internal class LoopDevices : Scenario
{
    public override string Summary => "All nodes lose power on ext4 and XFS.";

    public override DiskKind Storage => DiskKind.Loop;

    /// <summary>Gives the clients time to resume, so that each power failure interrupts transactions.</summary>
    public override TimeSpan Calm(Random random) => random.Seconds(15, 20);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random) =>
        Enumerable.Range(0, 4).Select(_ => ProcessFaults.PowerLossOfLoopDisks(cluster, random));
}

/// <summary>The same power failures, while a thread writes the journal.</summary>
internal sealed class BufferedLoopDevices : LoopDevices
{
    public override string Summary => "All nodes lose power on ext4 and XFS, without direct I/O.";

    public override string[] Settings => ["logcluster.journal.direct.io.enable=false"];
}
