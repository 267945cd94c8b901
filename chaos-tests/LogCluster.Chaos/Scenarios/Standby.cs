using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal class Standby : Scenario
{
    /// <summary>The phases of a switchover. The promotion has the most steps, and therefore the most crashes.</summary>
    private static readonly string[] Roles = ["Promoting", "Promoting", "Switching", "Promoting", "Verifying"];

    public override string Summary => $"The clients move between two clusters in {2 * RoundTripCount} switchovers, each with killed nodes.";

    public override string[] Settings => StandbyPair.Settings;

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
    protected override int RoundTripCount => 10;
}
