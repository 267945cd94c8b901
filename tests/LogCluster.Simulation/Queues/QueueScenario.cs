using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.Queues;

/// <summary>
/// Runs a share group (KIP-932) with dead letters under faults, moves and new settings; in some seeds with backoff, or order by key.
/// In every third seed the workers never fail. A single node loses the tail of a log at the end.
/// </summary>
public static class QueueScenario
{
    internal const string Group = "workers";
    internal const string Topic = "jobs";
    private const string DeadLetters = "dlq.jobs";

    /// <param name="bug">A name from <see cref="InjectedQueueBugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, bug, keepTrace, hasGateways: false);

    internal static SimulationResult Run(int seed, string? bug, bool keepTrace, bool hasGateways)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var ledger = new QueueLedger(world, ordersByKey: world.Random.Next(2) == 0, backoffMs: world.Random.Next(3) * 600)
        {
            HasFlawlessWorkers = seed % 3 == 0,
        };
        var workload = MessageScenario.Create(
            world,
            new() { Injected = [InjectedQueueBugs.Find(bug)] },
            [Topic, DeadLetters],
            // A broker cannot tell a worker that the network cuts off from one that fails.
            excluded: ledger.HasFlawlessWorkers ? [ClusterFault.BadNetwork, ClusterFault.BrokenConnections] : [],
            [
                .. hasGateways ? ClusterNodes.WithGateway : [],
                ("group.share.min.record.lock.duration.ms", "1000"),
                ("group.share.record.lock.duration.ms", $"{QueueLedger.LockMs}"),
                ("group.share.delivery.count.limit", $"{QueueLedger.DeliveryLimit}"),
                ("share.coordinator.snapshot.update.records.per.snapshot", $"{world.Random.Next(40)}"),
                ("share.coordinator.state.topic.prune.interval.ms", "3000"),
            ]
        );
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, new Application(workload, ledger)));
        return new(seed, violation, world.TraceHash, world.EventCount, ledger.Produced.Count, ledger.DeliveryCount, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload, QueueLedger ledger) : RetryingClient(workload, "application")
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
            var changing = new RestlessOperator(Shared, sources: [Topic], targets: [DeadLetters]).Start();
            for (var partitions = PartitionsOf(Topic); !Shared.IsEnding; await Delay(Random.Next(500)))
            {
                await AddJobsAsync(partitions[Random.Next(partitions.Count)]);
                if (Random.Next(15) == 0)
                    await MoveAnyAsync();
            }

            while (!changing.IsCompleted || Cluster.FindProblem() is not null || !await IsDrainedAsync())
                await Delay(1_000);
            ledger.Check(await ReadAllAsync(DeadLetters));
            if (ledger.HasFlawlessWorkers && Cluster.Ids.Count == 1)
                await CheckLostTailAsync();
        }

        private async Task<List<TextRecord>> AddJobsAsync(TopicIdPartition id)
        {
            var jobs = Enumerable
                .Range(ledger.Produced.Count, Random.Next(1, 6))
                .Select(number => new TextRecord(Random.Next(13) is > 0 and var key ? $"key-{key}" : "", $"{number}", ("own", $"{number}")))
                .ToList();
            (jobs[0], var codec) = Random.Next(6) switch
            {
                0 => (RestlessOperator.Inflated(jobs[0]), CompressionCodec.Gzip),
                1 => (RestlessOperator.NearALimit(jobs[0], Random), CompressionCodec.None),
                _ => (jobs[0], CompressionCodec.None),
            };
            var offset = await ProduceAsync(id, jobs, codec);
            ledger.Produced.AddRange(jobs.Select((job, index) => job with { Partition = id.Partition, Offset = offset + index }));
            return jobs;
        }

        /// <summary>The log loses jobs that are done, as in a power loss without flushes. New jobs get their offsets.</summary>
        private async Task CheckLostTailAsync()
        {
            var node = Cluster[AnyNode()];
            node.Crash(powerLoss: false);
            Cluster.Losses.OnMachineLost(AnyNode(), isDamaged: true);
            var segment = DataFiles.Files(node.Machine.Disk, $"{SimulatedBroker.DataDirectory}/{Topic}-0", ".log")[^1];
            using (var file = node.Machine.Disk.Open(segment, DiskOpen.Existing))
                file.SetLength(Random.NextInt64(file.Length));
            // Otherwise recovery would restore the jobs, or skip their offsets.
            foreach (var path in DataFiles.Files(node.Machine.Disk, SimulatedBroker.DataDirectory, extension: "").Where(ShowsFlushes))
                node.Machine.Disk.DeleteFile(path);
            node.WasDamaged = true;
            _ = node.Launch();
            ForgetProducer();
            var jobs = new List<TextRecord>();
            for (var batches = Random.Next(1, 20); batches > 0; batches--)
                jobs.AddRange(await AddJobsAsync(PartitionsOf(Topic)[0]));
            for (var end = World.Now + TimeSpan.FromMinutes(1); jobs.Find(job => !ledger.WasDelivered(job)) is { } missed; await Delay(500))
            {
                if (World.Now > end)
                    throw World.Fail($"record {missed.Value} was skipped after the log had lost its tail");
            }
        }

        private static bool ShowsFlushes(string path) =>
            DataFiles.IsJournal(path) || DataFiles.Has(path, OffsetCheckpoint.RecoveryPointFile);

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
