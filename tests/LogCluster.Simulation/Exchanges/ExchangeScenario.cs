using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Rules;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Exchanges;

/// <summary>
/// Runs an exchange with two targets, one of them compacted, under faults, moves and a short retention. In some seeds the clocks step both
/// ways. The producer delays, cancels, repeats, prepares and aborts messages. A second exchange copies a source topic. The
/// settings of sources and targets change meanwhile, and some messages lie near their limits.
/// </summary>
public static class ExchangeScenario
{
    private const string Exchange = "exchange";
    private const int CheckIntervalMs = 4_000;
    private const int BacklogSize = 150;

    /// <param name="bug">A name from <see cref="InjectedExchangeBugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var ledger = new ExchangeLedger(world, skewMs: world.Random.Next(3) == 0 ? 1_500 : 0);
        var workload = MessageScenario.Create(
            world,
            new() { Injected = [InjectedExchangeBugs.Find(bug)] },
            ["plain", "compacted", "dead", "checks", "source", "copies"],
            excluded: [ClusterFault.ClockJump],
            ("log.retention.check.interval.ms", "1000"),
            ("log.cleaner.backoff.ms", "2000")
        );
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, new Application(workload, ledger)));
        return new(seed, violation, world.TraceHash, world.EventCount, ledger.Sent.Count, ledger.ArrivedCount, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload, ExchangeLedger ledger) : RetryingClient(workload, "application")
    {
        /// <summary>Records for later batches, each with the change that its acknowledgement makes in the ledger.</summary>
        private readonly List<(TextRecord Record, Action? OnAccepted)> _followUps = [];

        protected override async Task RunAsync()
        {
            var id = await CreateAsync();
            var backlog = await BeginCopyingAsync();
            var changing = new RestlessOperator(Shared, sources: [Exchange, "source"], targets: ["plain", "dead", "copies"]).Start();
            for (; !Shared.IsEnding; await Delay(Random.Next(400)))
            {
                var followUps = _followUps.FindAll(_ => Random.Next(4) == 0);
                _followUps.RemoveAll(followUps.Contains);
                await FillSourceAsync(backlog, Random.Next(3));
                await ProduceAsync(
                    id,
                    [
                        .. followUps.Select(one => one.Record),
                        .. Enumerable.Range(0, Random.Next(1, 7)).Select(index => NextMessage(isLarge: index == 0 && Random.Next(4) == 0)),
                    ]
                );
                followUps.ForEach(one => one.OnAccepted?.Invoke());
                Cluster[AnyNode()].Machine.ClockSkew = TimeSpan.FromMilliseconds(Random.Next(-ledger.SkewMs, ledger.SkewMs));
                await (
                    Random.Next(20) switch
                    {
                        0 => MoveAnyAsync(),
                        1 => AbortAsync(id),
                        _ => Task.CompletedTask,
                    }
                );
            }

            while (!changing.IsCompleted)
                await Delay(100);
            await ConfigureAsync(ConfigResource.TopicType, "dead", ("max.message.bytes", 1_000_000));
            await SqueezeAsync(id);
            await DrainAsync(id);
            await CheckCopiesAsync(backlog);
            var dead = await ReadAllAsync("dead");
            foreach (var topic in new[] { "plain", "compacted" })
                ledger.Check(
                    topic,
                    PartitionsOf(topic).Count,
                    await ReadAllAsync(topic),
                    dead.FindAll(letter => letter[QueueHeaders.DeadTopic] is var origin && (origin == Exchange || origin == topic)),
                    isCompacted: topic == "compacted"
                );
        }

        private async Task<TopicIdPartition> CreateAsync()
        {
            await ConfigureAsync(ConfigResource.TopicType, "compacted", ("cleanup.policy", "compact"));
            (string Name, string Value)[] settings =
            [
                .. Cluster.Plan.Topics[0].Configs(),
                ("retention.ms", "3000"),
                ("exchange.type", "topic"),
                ("exchange.bindings", "plain:key.*,compacted:key.#"),
                ("exchange.deadletter.topic", "dead"),
                ("exchange.deduplication.window.ms", "3600000"),
                ("exchange.check.topic", "checks"),
                ("exchange.check.interval.ms", $"{CheckIntervalMs}"),
                ("exchange.check.attempts", "1"),
            ];
            return await CreateAsync(Exchange, settings);
        }

        /// <summary>The range reaches beyond the log, so the copying continues through all faults.</summary>
        private async Task<Queue<TextRecord>> BeginCopyingAsync()
        {
            await CreateAsync(
                "copier",
                [
                    .. Cluster.Plan.Topics[0].Configs(),
                    ("exchange.type", "fanout"),
                    ("exchange.bindings", "copies"),
                    ("exchange.source", $"source:0-{BacklogSize}"),
                ]
            );
            return new(Enumerable.Range(0, BacklogSize).Select(number => new TextRecord($"{number % 7}", $"{number}")));
        }

        private async Task FillSourceAsync(Queue<TextRecord> backlog, int countMax)
        {
            if (Math.Min(countMax, backlog.Count) is > 0 and var count)
                await ProduceAsync(PartitionsOf("source")[0], [.. Enumerable.Range(0, count).Select(_ => backlog.Dequeue())]);
        }

        private async Task CheckCopiesAsync(Queue<TextRecord> backlog)
        {
            await FillSourceAsync(backlog, BacklogSize);
            while ((await ReadAllAsync("copies")).Count < BacklogSize)
                await Delay(1_000);
            if (!ByKey(await ReadAllAsync("copies")).SequenceEqual(ByKey(await ReadAllAsync("source"))))
                throw World.Fail("the copies differ from their source");

            static IEnumerable<(string, long)> ByKey(List<TextRecord> records) =>
                records.OrderBy(record => record.Key, StringComparer.Ordinal).Select(record => (record.Value, record.TimestampMs));
        }

        private async Task<TopicIdPartition> CreateAsync(string name, (string Name, string Value)[] settings)
        {
            var topic = new CreateTopicsRequest.CreatableTopic
            {
                Name = name,
                NumPartitions = 1,
                ReplicationFactor = (short)Cluster.Ids.Count,
            };
            Array.ForEach(settings, setting => topic.Configs.Add(new() { Name = setting.Name, Value = setting.Value }));
            await RepeatAsync(AnyNode, new CreateTopicsRequest { Topics = [topic] }, version: 7, _ =>
                Cluster.Truth.Newest.RoleOf(name).IsExchange ? ErrorCode.None : ErrorCode.UnknownTopicOrPartition
            );
            return PartitionsOf(name)[0];
        }

        private TextRecord NextMessage(bool isLarge)
        {
            var sent = new SentMessage($"key.{Random.Next(5)}", $"{ledger.Sent.Count}", NowMs) { IsLarge = isLarge };
            var (delayMs, atMs) = (Random.Next(1, Random.Next(2) == 0 ? 3_000 : 30_000), ((NowMs / 5_000) + 1) * 5_000);
            (string, string) header;
            switch (Random.Next(7))
            {
                case 0:
                    (sent, header) = (sent with { Order = 0 }, ("plain", "yes"));
                    _followUps.Add((new(sent.Key, $"duplicate of {sent.Value}", (QueueHeaders.MessageId, sent.Value)), null));
                    break;
                case 1:
                    (sent, header) = (
                        sent with
                        {
                            NotBeforeMs = atMs,
                            Order = ledger.SkewMs == 0 ? atMs : null,
                        },
                        (QueueHeaders.DeliverAt, $"{atMs}")
                    );
                    break;
                case 2:
                    (sent.Allowed, header) = (Fate.Dead, (QueueHeaders.RoutingKey, "nowhere"));
                    break;
                case 3:
                    (sent.Allowed, header) = (Fate.Dead, (QueueHeaders.Action, "prepare"));
                    var commits = Random.Next(2) == 0;
                    FollowUp(sent, commits ? "commit" : "rollback", NowMs + (2 * CheckIntervalMs), commits ? Fate.Delivered : Fate.Dropped);
                    break;
                default:
                    (sent, header) = (sent with { NotBeforeMs = NowMs + delayMs }, (QueueHeaders.DelayMs, $"{delayMs}"));
                    FollowUp(sent, "cancel", sent.NotBeforeMs, Fate.Dropped);
                    break;
            }

            ledger.Sent.Add(sent);
            var record = new TextRecord(sent.Key, sent.Value, (QueueHeaders.MessageId, sent.Value), header);
            return isLarge ? RestlessOperator.NearALimit(record, Random) : record;
        }

        /// <summary>An action that is acknowledged before the deadline must win; a later one may.</summary>
        private void FollowUp(SentMessage sent, string action, long deadlineMs, Fate fate)
        {
            if (Random.Next(3) > 0)
                _followUps.Add(
                    (new(sent.Key, action, (QueueHeaders.MessageId, sent.Value), (QueueHeaders.Action, action)), () =>
                        sent.Allowed = NowMs < deadlineMs - (4 * ledger.SkewMs) ? fate : fate | sent.Allowed
                    )
                );
        }

        /// <summary>Leaves a transaction open. Its timeout or the next one aborts it.</summary>
        private async Task AbortAsync(TopicIdPartition id)
        {
            ForgetCoordinators();
            if (
                await AskAsync(
                    TransactionType,
                    Name,
                    new InitProducerIdRequest { TransactionalId = Name, TransactionTimeoutMs = 2_000 },
                    version: 5
                )
                is not { ErrorCode: ErrorCode.None } producer
            )
                return;
            using var batch = new RecordBatchBuilder
            {
                ProducerId = producer.ProducerId,
                ProducerEpoch = producer.ProducerEpoch,
                BaseSequence = 0,
                IsTransactional = true,
            };
            var records = TextRecord.Write(batch, NowMs, [new("key.0", "aborted", (QueueHeaders.MessageId, "aborted"))]);
            var request = new ProduceRequest
            {
                TransactionalId = Name,
                Acks = -1,
                TimeoutMs = 1_000,
                TopicData = [new() { TopicId = id.TopicId, PartitionData = [new() { Records = records }] }],
            };
            await RepeatAsync(() => LeaderOf(id), request, version: 13, _ => ErrorCode.None);
        }

        /// <summary>Lowers the limit of a target permanently, in the middle of a burst.</summary>
        private async Task SqueezeAsync(TopicIdPartition id)
        {
            await ConfigureAsync(ConfigResource.TopicType, "plain", ("max.message.bytes", 3 * RestlessOperator.LowestLimitBytes));
            for (var batch = 0; batch < 3; batch++)
            {
                var burst = Enumerable
                    .Range(ledger.Sent.Count, 30)
                    .Select(number => new SentMessage("key.0", $"{number}", NowMs, Order: 0))
                    .ToList();
                ledger.Sent.AddRange(burst);
                await ProduceAsync(
                    id,
                    burst.ConvertAll(sent => new TextRecord(sent.Key, sent.Value, (QueueHeaders.MessageId, sent.Value)))
                );
            }

            await ConfigureAsync(ConfigResource.TopicType, "plain", ("max.message.bytes", RestlessOperator.LowestLimitBytes));
        }

        private async Task DrainAsync(TopicIdPartition id)
        {
            var end = await ProduceAsync(id, [NextMessage(isLarge: false)]);
            var request = RpcCalls.DescribeExchange.WriteRequest(
                new()
                {
                    Topic = Exchange,
                    Partitions = [0],
                    PendingMax = 1,
                }
            );
            await RepeatAsync(
                () => LeaderOf(id),
                request,
                version: 0,
                response =>
                {
                    var report = VersionPrefix.Decode<ExchangeReport>(
                        RpcCalls.DescribeExchange.ReadResponse(response).Response?.Partitions[0].Report ?? default
                    );
                    if (report is not { Pending: [], WaitReasons: [] } || report.Position <= end || Cluster.FindProblem() is not null)
                        return ErrorCode.RequestTimedOut;
                    return report is { Delayed: 0, Prepared: 0, InDoubt: 0, Undelivered: 0 }
                        ? ErrorCode.None
                        : throw World.Fail("the exchange counts messages that it does not have");
                }
            );
        }
    }
}
