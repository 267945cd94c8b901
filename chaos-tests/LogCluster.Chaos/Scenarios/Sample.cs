using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Sample : Scenario
{
    public override string Summary => "One fault of each basic scenario.";

    public override string[] Settings => [.. Others.SelectMany(other => other.Settings)];

    public override bool NeedsNetwork => true;

    public override DiskKind Storage => DiskKind.Small;

    public override TimeSpan SilenceMax => Others.Max(other => other.SilenceMax);

    /// <summary>The scenarios whose settings are compatible, and which require no special clients, disks or services.</summary>
    private static IEnumerable<Scenario> Others =>
        All.Where(other => other is Kills or Pauses or Partitions or Disks or PowerLosses or DamagedFiles or Clocks or Changes);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        // A plan only describes its faults, so those before the chosen one do not happen.
        foreach (var other in Others)
            yield return random.Any([.. other.Plan(cluster, random)]);
    }
}
