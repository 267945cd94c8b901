using LogCluster.Broker.Parts;
using LogCluster.QueueService.Runtime;
using LogCluster.Replication.InSync;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Runs AMQP clients on all nodes under faults and moves: publishers, competing workers, a single active consumer, and a program that
/// declares and binds. At the end all queues are deleted, and nothing of them may be left. Half of the seeds mix AMQP 1.0 and
/// AMQP 0-9-1 on the same queues.
/// </summary>
public static class AmqpScenario
{
    private const string ForeignTopic = AmqpApplication.ForeignTopic;

    private const string LeaseBug = "renews-leases-on-arrival";

    private static readonly Dictionary<string, AmqpFailpoints> Failpoints = new(StringComparer.Ordinal)
    {
        ["confirms-failed-writes"] = new() { ConfirmsOnlyCommitted = false },
        ["retries-as-a-new-producer"] = new() { RetriesIdempotently = false },
        ["drops-messages-of-lost-nodes"] = new() { RequeuesForLostNodes = false },
        ["forgets-acknowledgements"] = new() { RepeatsSettlements = false },
        ["ignores-leases"] = new() { WaitsForLeases = false },
        ["removes-open-messages"] = new() { RemovesOnlyFinished = false },
    };

    public static IReadOnlyList<string> Bugs { get; } = [.. Failpoints.Keys, LeaseBug];

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var weather = (seed % 5) switch
        {
            0 => AmqpWeather.Calm,
            4 => AmqpWeather.Unflushed,
            _ => AmqpWeather.Rough,
        };
        var trims = seed % 3 == 0;
        var ordered = new AmqpLedger(world, "ordered") { Weather = weather, IsOrdered = true };
        var work = new AmqpLedger(world, "work") { Weather = weather, Topic = seed % 5 == 3 ? ForeignTopic : "work-queue" };
        NodeProbe probe = bug switch
        {
            null => new(),
            LeaseBug => new() { Replication = context => context with { Rules = new RenewsOnArrival() } },
            _ => new() { Injected = [Failpoints[bug]] },
        };
        var workload = AmqpApplication.CreateCluster(world, probe, weather, trims, clocksJump: true);
        var violation = SimulationResult.ViolationOf(seed, () =>
            MessageScenario.Run(workload, new Application(workload, ordered, work, trims, mixesVersions: seed % 4 >= 2))
        );
        return new(seed, violation, world.TraceHash, world.EventCount, work.ConfirmedCount, work.DeliveryCount, world.TraceLines);
    }

    private sealed class RenewsOnArrival : InSyncRules
    {
        public override long? LeaseStartMs(long? sentAfterMs, long arrivedMs) => arrivedMs;
    }

    private sealed class Application(ClusterWorkload workload, AmqpLedger ordered, AmqpLedger work, bool trims, bool mixesVersions)
        : AmqpApplication(workload)
    {
        private List<AmqpLedger> Ledgers => [ordered, work];

        protected override async Task WorkAsync()
        {
            await RepeatAsync(DeclareAsync);
            var declarer = new AmqpDeclarer(Shared, work);
            Task[] publishing =
            [
                declarer.Start(),
                .. Enumerable
                    .Range(0, 2)
                    .Select(id => new AmqpPublisher(Shared, Ledgers, $"pub{id}") { UsesAmqp10 = mixesVersions && id == 0 }.Start()),
            ];
            Task[] consuming =
            [
                .. new[] { ordered, work, work, work }.Select(
                    (ledger, id) =>
                        mixesVersions && id < 2
                            ? new Amqp10Worker(Shared, ledger, $"{ledger.Queue}{id}").Start()
                            : new AmqpWorker(Shared, ledger, $"{ledger.Queue}{id}").Start()
                ),
            ];
            await MoveAsync(work.Weather);
            await Task.WhenAll(publishing);
            foreach (var ledger in Ledgers)
            {
                await ExpectAsync(() => ledger.Outstanding is { } body ? $"the confirmed message {body} of {ledger.Queue} is lost" : null);
                ledger.IsClosed = true;
                if (!trims || ledger.Topic == ForeignTopic)
                    ledger.CheckLog(await ReadAllAsync(ledger.Topic));
            }

            await Task.WhenAll(consuming);
            if (Cluster.Ids.Count > 1)
            {
                await ExpectAsync(Cluster.FindProblem);
                await new DeposedLeaderCheck(Shared, work.Queue).Start();
            }

            foreach (var queue in declarer.Leftovers.Concat([ordered.Queue, work.Queue]))
                await RepeatAsync(channel => channel.CallAsync("queue.delete", queue));
        }

        private async Task DeclareAsync(AmqpChannel channel)
        {
            await channel.DeclareAsync(ordered.Queue, new() { ["x-single-active-consumer"] = true });
            await channel.DeclareAsync(work.Queue, work.Topic == ForeignTopic ? new() { ["x-topic"] = ForeignTopic } : null);
            foreach (var ledger in Ledgers)
                await channel.BindAsync(ledger.Queue, "amq.fanout");
        }
    }
}
