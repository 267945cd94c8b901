using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Changes : Scenario
{
    private const int Rounds = 2;

    public override string Summary =>
        "Topics are created, deleted, recreated, grown and configured, partitions and leaders move, and controllers leave and join, "
        + "while nodes restart.";

    /// <summary>
    /// The faults do not wait until clients have recovered. Each new coordinator of a group gives a member that is gone another session,
    /// and the others wait for it.
    /// </summary>
    public override TimeSpan SilenceMax => TimeSpan.FromSeconds(60);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        Func<Fault>[] changes =
        [
            () => Administration.Create(cluster, random.Any(Workload.Fleeting), random.Next(1, 5)),
            () => Administration.Delete(cluster, random.Any(Workload.Fleeting)),
            () => Administration.Create(cluster, random.Any(Workload.Fleeting), random.Next(1, 5)),
            () => Administration.Grow(cluster, Workload.AnyOfMany(random), random.Next(2, 5)),
            () => Configure(cluster, random),
            () => Administration.Move(cluster, Workload.Ordered, random.Next(3), Replicas(cluster, random)),
            () => Administration.Move(cluster, "__consumer_offsets", random.Next(3), Replicas(cluster, random)),
            () =>
                Administration.Move(
                    cluster,
                    random.Any([ExchangeClient.Exchange, ExchangeClient.Target, QueueApplication.Topic]),
                    0,
                    Replicas(cluster, random)
                ),
            () => Administration.ElectPreferredLeaders(cluster),
            () => Administration.RemoveVoter(cluster, random.Any(cluster.Nodes)),
            () => ProcessFaults.Stop(random.Any(cluster.Nodes), TimeSpan.Zero),
            () => ProcessFaults.Kill(random.Any(cluster.Nodes), TimeSpan.Zero),
        ];
        for (var round = 0; round < Rounds; round++)
        {
            foreach (var change in random.InAnyOrder(changes))
                yield return change();
        }
    }

    private static int[] Replicas(Cluster cluster, Random random) =>
        [.. random.InAnyOrder(cluster.Nodes).Select(node => node.Id).Take(random.Next(2, 4))];

    private static Fault Configure(Cluster cluster, Random random)
    {
        (string Key, int Min, int Max, int Unit)[] ranges =
        [
            ("segment.bytes", 1, 50, 1_048_576),
            ("flush.messages", 1, 1_000, 1),
            ("index.interval.bytes", 1, 10, 1_024),
            ("segment.ms", 10, 100, 1_000),
        ];
        var (key, min, max, unit) = random.Any(ranges);
        return Administration.Configure(cluster, Workload.Ordered, key, random.Next(min, max) * unit);
    }
}
