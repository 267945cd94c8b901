using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Queues;

/// <summary>
/// Checks that a job leaves a share group with default settings only by an acknowledgement, or as one dead letter with its payload. Workers
/// reject some jobs, always release others, and take breaks. The jobs have old timestamps, so the default retention is due at once.
/// </summary>
public static class ShareDefaultsScenario
{
    private const string Group = QueueScenario.Group;
    private const string Topic = QueueScenario.Topic;

    private static readonly Dictionary<string, QueueRules> Rules = new(StringComparer.Ordinal)
    {
        ["discards-rejected-jobs"] = new InjectedQueueBugs.DiscardsRejected(),
        ["retention-deletes-unprocessed-jobs"] = new InjectedQueueBugs.ReleasesUnprocessed(),
    };

    public static IEnumerable<string> Bugs => Rules.Keys;

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var workload = MessageScenario.Create(
            world,
            new() { Injected = [bug is null ? QueueRules.Default : Rules[bug]] },
            [Topic],
            excluded: [],
            ("logcluster.retention.by.append.time", "false")
        );
        var application = new Application(workload);
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, application));
        var (producedCount, acceptedCount) = (application.Produced.Count, application.Accepted.Count);
        return new(seed, violation, world.TraceHash, world.EventCount, producedCount, acceptedCount, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload) : RetryingClient(workload, "application")
    {
        private static readonly string DeadLetters = ShareDeadLetterTopics.NameOf(Group, Topic)!;
        private static readonly TimeSpan ProgressMax = TimeSpan.FromMinutes(5);

        public List<string> Produced { get; } = [];

        /// <summary>The jobs for which a worker has sent an acceptance.</summary>
        public SortedSet<string> Accepted { get; } = new(StringComparer.Ordinal);

        protected override long RecordAgeMs => 8 * TimeSpan.MillisecondsPerDay;

        protected override async Task RunAsync()
        {
            var partitions = PartitionsOf(Topic);
            var reset = new AlterShareGroupOffsetsRequest { GroupId = Group, Topics = [new() { TopicName = Topic }] };
            partitions.ForEach(id => reset.Topics[0].Partitions.Add(new() { PartitionIndex = id.Partition }));
            while ((await AskAsync(GroupType, Group, reset, version: 0))?.ErrorCode != ErrorCode.None)
            {
                ForgetCoordinators();
                await Delay(300);
            }

            foreach (var id in Enumerable.Range(0, 2))
                _ = new Worker(Shared, Accepted, $"worker-{id}").Start();
            for (; !Shared.IsEnding; await Delay(Random.Next(700)))
            {
                var job = $"job-{Produced.Count}";
                await ProduceAsync(partitions[Random.Next(partitions.Count)], [new("", job)]);
                Produced.Add(job);
                if (Random.Next(20) == 0)
                    await MoveAnyAsync();
            }

            for (var end = World.Now + ProgressMax; await FindLostAsync() is { } lost; await Delay(5_000))
            {
                if (World.Now > end)
                    throw World.Fail($"{lost} was acknowledged to its producer, but is neither accepted nor a dead letter");
            }
        }

        private async Task<string?> FindLostAsync()
        {
            var letters = Cluster.Truth.Newest.FindTopic(DeadLetters) is null ? [] : await ReadAllAsync(DeadLetters);
            if (letters.CountBy(letter => letter.Value, StringComparer.Ordinal).FirstOrDefault(same => same.Value > 1).Key is { } repeated)
                throw World.Fail($"{repeated} has more than one dead letter");
            return Produced.Except(Accepted.Concat(letters.Select(letter => letter.Value)), StringComparer.Ordinal).FirstOrDefault();
        }
    }

    private sealed class Worker(ClusterWorkload workload, SortedSet<string> accepted, string name) : RetryingClient(workload, name)
    {
        protected override async Task RunAsync()
        {
            for (var epoch = 0; ; await Delay(Random.Next(8) == 0 ? 6_000 : 200))
            {
                var heartbeat = new ShareGroupHeartbeatRequest
                {
                    GroupId = Group,
                    MemberId = Name,
                    MemberEpoch = epoch,
                    SubscribedTopicNames = [Topic],
                };
                var response = await AskAsync(GroupType, Group, heartbeat, version: 1);
                epoch = response?.MemberEpoch ?? epoch;
                if (response is null)
                    ForgetCoordinators();
                try
                {
                    await WorkAsync(Random.GetItems<TopicIdPartition>([.. PartitionsOf(Topic)], 1)[0]);
                }
                catch (IOException)
                {
                    // The locks expire.
                }
            }
        }

        private async Task WorkAsync(TopicIdPartition id)
        {
            var (leader, jobs) = (LeaderOf(id), new List<TextRecord>());
            for (var epoch = 0; epoch == 0 || jobs.Count > 0; epoch++)
            {
                var wanted = new ShareFetchRequest.FetchPartition { PartitionIndex = id.Partition };
                wanted.AcknowledgementBatches.AddRange(jobs.Select(Process));
                var request = new ShareFetchRequest
                {
                    GroupId = Group,
                    MemberId = Name,
                    ShareSessionEpoch = epoch,
                    MaxWaitMs = 300,
                    MaxRecords = 5,
                    Topics = [new() { TopicId = id.TopicId, Partitions = [wanted] }],
                };
                using var response = await CallAsync(leader, request, version: 2, RequestTimeout);
                jobs = response.Body.Responses is [{ Partitions: [var data] }]
                    ? TextRecord
                        .Read(data.Records.Memory.Span)
                        .FindAll(job =>
                            data.AcquiredRecords.Exists(range => range.FirstOffset <= job.Offset && job.Offset <= range.LastOffset)
                        )
                    : [];
            }
        }

        private Protocol.Shared.AcknowledgementBatch Process(TextRecord job)
        {
            var outcome = job.Value[^1] switch
            {
                '3' => AcknowledgeType.Release,
                '7' => AcknowledgeType.Reject,
                _ => AcknowledgeType.Accept,
            };
            if (outcome == AcknowledgeType.Accept)
                accepted.Add(job.Value);
            return new()
            {
                FirstOffset = job.Offset,
                LastOffset = job.Offset,
                AcknowledgeTypes = [(sbyte)outcome],
            };
        }
    }
}
