using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Queues;

/// <summary>Runs a share group (KIP-932) with dead letters under faults and moves; in some seeds with back-off, or order by key.</summary>
public static class QueueScenario
{
    internal const string Group = "workers";
    internal const string Topic = "jobs";
    private const string DeadLetters = "dlq.jobs";

    /// <param name="mistake">A name from <see cref="MistakenQueueRules"/>; null plants no mistake.</param>
    public static SimulationResult Run(int seed, string? mistake = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = mistake is null };
        var ledger = new QueueLedger(world, ordersByKey: world.Random.Next(2) == 0, backoffMs: world.Random.Next(3) * 600);
        var workload = MessageScenario.Create(
            world,
            new() { Queues = MistakenQueueRules.Find(mistake) },
            [Topic, DeadLetters],
            excluded: [],
            ("group.share.min.record.lock.duration.ms", "1000"),
            ("group.share.record.lock.duration.ms", $"{QueueLedger.LockMs}"),
            ("group.share.delivery.count.limit", $"{QueueLedger.DeliveryLimit}"),
            ("share.coordinator.snapshot.update.records.per.snapshot", $"{world.Random.Next(40)}"),
            ("share.coordinator.state.topic.prune.interval.ms", "3000")
        );
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, new Application(workload, ledger)));
        return new(seed, violation, world.TraceHash, world.EventCount, ledger.Produced.Count, ledger.DeliveryCount, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload, QueueLedger ledger) : PatientClient(workload, "application")
    {
        protected override async Task RunAsync()
        {
            await ConfigureAsync(ConfigResource.TopicType, DeadLetters, ("errors.deadletterqueue.group.enable", true));
            await ConfigureAsync(
                ConfigResource.GroupType,
                Group,
                ("share.auto.offset.reset", "earliest"),
                ("errors.deadletterqueue.topic.name", DeadLetters),
                ("errors.deadletterqueue.copy.record.enable", true),
                ("share.ordering", ledger.OrdersByKey ? "key" : "none"),
                ("share.retry.backoff.ms", ledger.BackoffMs)
            );
            await Delay(1_000);
            foreach (var id in Enumerable.Range(0, Random.Next(3, 6)))
                _ = new QueueWorker(Shared, ledger, $"worker-{id}").Start();
            for (var partitions = PartitionsOf(Topic); !Shared.IsEnding; await Delay(Random.Next(500)))
            {
                var records = Enumerable
                    .Range(ledger.Produced.Count, Random.Next(1, 6))
                    .Select(id => new TextRecord($"key-{Random.Next(12)}", $"{id}", ("own", $"{id}")))
                    .ToList();
                ledger.Produced.AddRange(records);
                await ProduceAsync(partitions[Random.Next(partitions.Count)], records);
                if (Random.Next(15) == 0)
                    await MoveAnyAsync();
            }

            while (Cluster.FindProblem() is not null || !await IsDrainedAsync())
                await Delay(1_000);
            ledger.Check(await ReadAllAsync(DeadLetters));
        }

        private async Task<bool> IsDrainedAsync()
        {
            ForgetCoordinators();
            var response = await AskAsync(
                GroupType,
                Group,
                new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = Group, Topics = null }] },
                version: 1
            );
            return response?.Groups[0].Topics is [var topic] && topic.Partitions.TrueForAll(partition => partition.Lag == 0);
        }
    }
}
