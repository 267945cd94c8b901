using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal class Standby : Scenario
{
    /// <summary>The phases of a switchover. The promotion has the most steps, and therefore the most crashes.</summary>
    private static readonly string[] Roles = ["Promoting", "Promoting", "Switching", "Promoting", "Verifying"];

    public override string Summary =>
        (Network.IsIsolated ? "A standby has a slow link, full disks, and an unavailable partition in a drill. " : "")
        + $"The clients move between two clusters in {2 * RoundTripCount} switchovers, each with killed nodes.";

    public override string[] Settings => StandbyPair.Settings;

    /// <summary>The disks of the cluster that begins as the standby.</summary>
    public virtual DiskKind StandbyStorage => Network.IsIsolated ? DiskKind.Small : DiskKind.Host;

    protected virtual int RoundTripCount => 1;

    /// <summary>Groups and transactions need time to resume on the new primary.</summary>
    public override TimeSpan Calm(Random random) => random.Seconds(2, 3);

    /// <summary>Twenty switchovers combine every role with every crash. The first cluster ends as the primary.</summary>
    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        var pair = cluster.Pair!;
        var crashes = random.InAnyOrder<Func<Fault>>([
            // The node with the lowest id coordinates the switchover.
            () => ProcessFaults.Kill(pair.Standby.Nodes[0], random.Seconds(0, 4)),
            () => ProcessFaults.Kill(pair.Standby.Nodes[random.Next(1, Cluster.Size)], random.Seconds(0, 2)),
            () => ProcessFaults.KillAll(pair.Standby, random),
            () => ProcessFaults.Kill(random.Any(pair.Primary.Nodes), random.Seconds(0, 2)),
        ]);
        if (Network.IsIsolated)
        {
            yield return StandbyFaults.Follow(pair);
            yield return StandbyFaults.SlowLink(pair, kilobytesPerSecond: 60, random.Seconds(8, 12));
            if (StandbyStorage == DiskKind.Small)
                yield return StandbyFaults.FillDisks(pair, random.Seconds(4, 8));
            yield return StandbyFaults.DrillWithout(pair, random.Any(pair.Standby.Nodes));
        }

        for (var count = 0; count < 2 * RoundTripCount; count++)
        {
            yield return StandbyFaults.Follow(pair);
            var role = Roles[count % Roles.Length];
            var delay = role is "Verifying" ? TimeSpan.Zero : random.Seconds(0, 0.1);
            yield return StandbyFaults.SwitchOver(pair, role, delay, crashes[count % crashes.Length]());
        }
    }
}

internal sealed class LongStandby : Standby
{
    /// <summary>The records of a long run do not fit on small disks.</summary>
    public override DiskKind StandbyStorage => DiskKind.Host;

    protected override int RoundTripCount => 10;
}
