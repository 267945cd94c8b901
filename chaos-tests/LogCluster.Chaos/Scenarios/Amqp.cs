using System.Diagnostics;
using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal class Amqp : Scenario
{
    public override string Summary =>
        "AMQP 0-9-1 and 1.0 clients use durable queues, some with limits, and delays, while nodes are paused, killed and stopped.";

    public override string[] Settings => [$"amqp.listeners=PLAINTEXT://{Node.AddressMark}:{Node.AmqpPort}"];

    /// <summary>They take the place of Kafka clients.</summary>
    public virtual Task<ITrialClients> StartClientsAsync(Cluster cluster, HistoryWriter history) => RabbitClients.StartAsync(history);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        var nodes = random.InAnyOrder(cluster.Nodes);
        yield return ProcessFaults.Kill(nodes[0], random.Seconds(1, 2));
        // Longer than a write waits for its replicas, so the nodes repeat writes that are in the log.
        yield return ProcessFaults.Pause(nodes[0], random.Seconds(5, 6));
        yield return ProcessFaults.Stop(nodes[1], random.Seconds(0, 1));
        yield return ProcessFaults.KillAll(cluster, random);
    }
}

/// <summary>The variables CROWD_CLIENTS and CROWD_MINUTES make it smaller.</summary>
internal sealed class AmqpCrowd : Amqp
{
    private const int BacklogPerMinute = 500_000;

    private static readonly int Clients = int.Parse(Environment.GetEnvironmentVariable("CROWD_CLIENTS") ?? "5000", null);
    private static readonly int Minutes = int.Parse(Environment.GetEnvironmentVariable("CROWD_MINUTES") ?? "20", null);
    private static readonly CrowdSize Size = new(Clients, Minutes * BacklogPerMinute, TimeSpan.FromMinutes(Minutes));

    public override string Summary =>
        $"Nodes with default settings have {2 * Clients:N0} durable queues, {Clients:N0} AMQP connections that come and go, "
        + $"and a backlog of {Size.Backlog:N0}, under faults for {Minutes} minutes.";

    public override string[] BaseSettings => [];

    /// <summary>
    /// Without preload.c, which would mark 50,000 files at each flush of a disk. In a session of its own, a starting node gets its share
    /// of the processors.
    /// </summary>
    public override string[] Launcher => ["env", "-u", "LD_PRELOAD", "setsid"];

    public override bool NeedsNetwork => true;

    public override Task<ITrialClients> StartClientsAsync(Cluster cluster, HistoryWriter history) =>
        Crowd.StartAsync(Size, cluster, history);

    /// <summary>The clients get time to return.</summary>
    public override TimeSpan Calm(Random random) => random.Seconds(60, 90);

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        Func<Fault>[] faults =
        [
            () => ProcessFaults.Kill(random.Any(cluster.Nodes), random.Seconds(5, 15)),
            () => ProcessFaults.Stop(random.Any(cluster.Nodes), random.Seconds(0, 5)),
            () => NetworkFaults.Isolate(cluster, random.Any(cluster.Nodes), random.Seconds(10, 20)),
            () => ProcessFaults.Kill(Quorum.ActiveController(cluster), random.Seconds(1, 5)),
            () => ProcessFaults.Pause(random.Any(cluster.Nodes), random.Seconds(3, 15)),
            () => ProcessFaults.KillAll(cluster, random),
        ];
        for (var (clock, count) = (Stopwatch.StartNew(), 0); clock.Elapsed < Size.Duration; count++)
        {
            var fault = faults[count % faults.Length]();
            Console.WriteLine($"  {fault.Name}, {fault.Target}");
            yield return fault;
        }
    }
}
