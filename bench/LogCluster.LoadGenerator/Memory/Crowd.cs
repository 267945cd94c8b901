using System.Collections.Concurrent;
using System.Text;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.LoadGenerator.Memory;

/// <summary>
/// Thousands of users of every feature on one node: queues with growing backlogs, exchanges, groups, producers, transactions, compacted
/// and durable topics, ACLs and quotas. Some clients send and fetch megabytes at the same moment, to use up the node's budgets.
/// </summary>
internal sealed class Crowd(int port)
{
    public const string QuietTopic = "quiet";

    private const int Queues = 2_000;
    private const int Exchanges = 1_000;
    private const int Groups = 10_000;
    private const int Members = 2_000;
    private const int Producers = 50_000;
    private const int TransactionalIds = 2_000;
    private const int Users = 2_000;
    private const int Tables = 100;
    private const int BulkClients = 150;

    private readonly ConcurrentDictionary<string, long> _tally = new(StringComparer.Ordinal);
    private readonly Dictionary<string, Uuid> _topicIds = new(StringComparer.Ordinal);
    private readonly (int Member, int Session)[] _workerEpochs = new (int, int)[Queues];
    private readonly int[] _memberEpochs = new int[Members];

    private delegate Task<ErrorCode> Step(CrowdClient client, int number, int round);

    /// <summary>How often each step has succeeded, and how often it got each error.</summary>
    public string Tally =>
        string.Join(", ", _tally.OrderBy(one => one.Key, StringComparer.Ordinal).Select(one => $"{one.Value:N0} {one.Key}"));

    public async Task CreateAsync()
    {
        using var admin = await CrowdClient.ConnectAsync(port);
        await CreateTopicsAsync(
            admin,
            [
                Topic(QuietTopic),
                Topic("checks"),
                Topic("dlq.jobs", "errors.deadletterqueue.group.enable=true"),
                Topic("bulk", "retention.bytes=200000000", "segment.bytes=100000000"),
            ]
        );
        await CreateTopicsAsync(admin, Each(Queues, n => Topic($"jobs-{n}")));
        await CreateTopicsAsync(
            admin,
            Each(Tables, n => Topic($"table-{n}", "cleanup.policy=compact", "segment.ms=60000", "flush.policy=group"))
        );
        await CreateTopicsAsync(
            admin,
            Each(Exchanges, n =>
                Topic(
                    $"exchange-{n}",
                    "exchange.type=fanout",
                    $"exchange.bindings=jobs-{n},jobs-{n + Exchanges}",
                    "exchange.deduplication.window.ms=600000",
                    "exchange.check.topic=checks",
                    "exchange.check.interval.ms=20000",
                    "exchange.check.attempts=2"
                )
            )
        );
        var settings = await admin.CallAsync(new IncrementalAlterConfigsRequest { Resources = Each(Queues, QueueSettings) }, 1);
        settings.Responses.ForEach(result => Check(result.ErrorCode, result.ErrorMessage));
        var acls = await admin.CallAsync(new CreateAclsRequest { Creations = Each(Users, n => new CreateAclsRequest.AclCreation
                {
                    ResourceType = 2,
                    ResourceName = $"team-{n}.",
                    ResourcePatternType = 4,
                    Principal = $"User:{n}",
                    Host = "*",
                    Operation = 2,
                    PermissionType = 3,
                }) }, 3);
        acls.Results.ForEach(result => Check(result.ErrorCode, result.ErrorMessage));
        var quotas = await admin.CallAsync(
            new AlterClientQuotasRequest
            {
                Entries = Each(Users, n => new AlterClientQuotasRequest.EntryData
                {
                    Entity = [new() { EntityType = "user", EntityName = n == 0 ? null : $"{n}" }],
                    Ops = [new() { Key = "producer_byte_rate", Value = 1e9 }],
                }),
            },
            1
        );
        quotas.Entries.ForEach(result => Check(result.ErrorCode, result.ErrorMessage));
        foreach (var keyType in (sbyte[])[0, 1])
            await admin.CallAsync(new FindCoordinatorRequest { KeyType = keyType, CoordinatorKeys = ["any"] }, 6);
        await Wait.UntilAsync(async () =>
            await admin.ProduceAsync($"table-{Tables - 1}", new(), 1) == ErrorCode.None
            && await TransactAsync(admin, 0, 0) == ErrorCode.None
        );
    }

    /// <summary>Runs until the crowd leaves. It closes no session, and leaves some transactions open and some messages prepared.</summary>
    public Task RunAsync(CancellationToken leave)
    {
        return Task.WhenAll(
            RepeatAsync("batches of 100 jobs", Queues, everySeconds: 20, 50, (client, n, _) =>
                client.ProduceAsync($"jobs-{n}", new(), 100)
            ),
            RepeatAsync("polls of workers", Queues, everySeconds: 20, 1_000, WorkAsync),
            RepeatAsync("batches of 20 delayed messages", Exchanges, everySeconds: 20, 50, (client, n, _) =>
                client.ProduceAsync($"exchange-{n}", new(), 20, headers: DelayHeaders)
            ),
            RepeatAsync("commits", Groups, everySeconds: 30, 500, CommitAsync),
            RepeatAsync("heartbeats", Members, everySeconds: 20, 200, HeartbeatAsync),
            RepeatAsync("durable idempotent records", Producers, everySeconds: 100, 50, (client, n, round) => client.ProduceAsync(
                    $"table-{n % Tables}",
                    new()
                    {
                        ProducerId = 1_000_000 + n,
                        ProducerEpoch = 0,
                        BaseSequence = round,
                    },
                    1
                )),
            RepeatAsync("transactions", TransactionalIds, everySeconds: 40, 50, TransactAsync),
            BurstAsync(leave)
        );

        // Each of so many things gets the step once in the period, spread over the connections and evenly over time.
        Task RepeatAsync(string name, int count, double everySeconds, int connections, Step step) =>
            Task.WhenAll(Each(connections, async first =>
                {
                    var period = TimeSpan.FromSeconds(everySeconds * connections / count);
                    await Task.Delay(period * first / connections, CancellationToken.None);
                    using var client = await CrowdClient.ConnectAsync(port);
                    using var timer = new PeriodicTimer(period);
                    for (var turn = first; !leave.IsCancellationRequested; turn += connections)
                    {
                        Count(name, await step(client, turn % count, turn / count));
                        await timer.WaitForNextTickAsync(CancellationToken.None);
                    }
                }));
    }

    private async Task BurstAsync(CancellationToken leave)
    {
        while (!leave.IsCancellationRequested)
        {
            await Task.WhenAll(Each(BulkClients, async _ =>
                {
                    using var client = await CrowdClient.ConnectAsync(port);
                    Count("batches of 1 MB", await client.ProduceAsync("bulk", new(), 10, valueBytes: 100_000));
                    var fetch = new FetchRequest
                    {
                        MaxBytes = 1 << 20,
                        Topics = Each(Queues / 2, n => new FetchRequest.FetchTopic
                        {
                            Topic = $"jobs-{n}",
                            Partitions = [new() { PartitionMaxBytes = 1 << 20 }],
                        }),
                    };
                    Count("fetches of 1,000 topics", (await client.CallAsync(fetch, 12)).ErrorCode);
                }));
            await Task.Delay(TimeSpan.FromSeconds(60), leave).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Takes fewer jobs than arrive. One poll in twenty rejects its jobs, and one releases them.</summary>
    private async Task<ErrorCode> WorkAsync(CrowdClient client, int number, int round)
    {
        var (group, topic, epochs) = ($"workers-{number}", $"jobs-{number}", _workerEpochs[number]);
        var joined = await client.CallAsync(
            new ShareGroupHeartbeatRequest
            {
                GroupId = group,
                MemberId = "m",
                MemberEpoch = epochs.Member,
                SubscribedTopicNames = [topic],
            },
            1
        );
        _workerEpochs[number] = (joined.MemberEpoch, 0);
        if (joined.ErrorCode != ErrorCode.None || epochs.Member == 0)
            return joined.ErrorCode;
        var fetched = await client.CallAsync(
            new ShareFetchRequest
            {
                GroupId = group,
                MemberId = "m",
                ShareSessionEpoch = epochs.Session,
                MaxWaitMs = 200,
                MaxRecords = 20,
                ShareAcquireMode = 1,
                Topics = [new() { TopicId = _topicIds[topic], Partitions = [new()] }],
            },
            2
        );
        if (fetched.ErrorCode != ErrorCode.None)
            return fetched.ErrorCode;
        _workerEpochs[number].Session = epochs.Session + 1;
        if (fetched.Responses is not [{ Partitions: [{ AcquiredRecords: [_, ..] acquired }] }])
            return fetched.Responses is [{ Partitions: [var empty] }] ? empty.ErrorCode : ErrorCode.None;
        var type = ((number + round) % 20) switch
        {
            0 => AcknowledgeType.Reject,
            1 => AcknowledgeType.Release,
            _ => AcknowledgeType.Accept,
        };
        var batches = acquired.ConvertAll(range => new Shared.AcknowledgementBatch
        {
            FirstOffset = range.FirstOffset,
            LastOffset = range.LastOffset,
            AcknowledgeTypes = [(sbyte)type],
        });
        _workerEpochs[number].Session++;
        var acknowledged = await client.CallAsync(
            new ShareAcknowledgeRequest
            {
                GroupId = group,
                MemberId = "m",
                ShareSessionEpoch = epochs.Session + 1,
                Topics = [new() { TopicId = _topicIds[topic], Partitions = [new() { AcknowledgementBatches = batches }] }],
            },
            2
        );
        Count("acknowledgements", acknowledged.Responses is [{ Partitions: [var result] }] ? result.ErrorCode : acknowledged.ErrorCode);
        return ErrorCode.None;
    }

    private static async Task<ErrorCode> CommitAsync(CrowdClient client, int number, int round)
    {
        var commit = new OffsetCommitRequest
        {
            GroupId = $"readers-{number}",
            Topics = [new() { Name = $"jobs-{number % Queues}", Partitions = [new() { CommittedOffset = round }] }],
        };
        return (await client.CallAsync(commit, 9)).Topics[0].Partitions[0].ErrorCode;
    }

    private async Task<ErrorCode> HeartbeatAsync(CrowdClient client, int number, int round)
    {
        var response = await client.CallAsync(
            new ConsumerGroupHeartbeatRequest
            {
                GroupId = $"members-{number}",
                MemberId = "m",
                MemberEpoch = _memberEpochs[number],
                RebalanceTimeoutMs = 60_000,
                SubscribedTopicNames = [$"table-{number % Tables}"],
                TopicPartitions = [],
            },
            1
        );
        _memberEpochs[number] = response.MemberEpoch;
        return response.ErrorCode;
    }

    private static async Task<ErrorCode> TransactAsync(CrowdClient client, int number, int round)
    {
        var id = $"transactions-{number}";
        var begun = await client.CallAsync(new InitProducerIdRequest { TransactionalId = id, TransactionTimeoutMs = 30_000 }, 5);
        if (begun.ErrorCode != ErrorCode.None)
            return begun.ErrorCode;
        var batch = new RecordBatchBuilder
        {
            ProducerId = begun.ProducerId,
            ProducerEpoch = begun.ProducerEpoch,
            BaseSequence = 0,
            IsTransactional = true,
        };
        var error = await client.ProduceAsync($"jobs-{number % Queues}", batch, 5, transactionalId: id);
        if (error != ErrorCode.None || number % 10 == 9)
            return error;
        var end = new EndTxnRequest
        {
            TransactionalId = id,
            ProducerId = begun.ProducerId,
            ProducerEpoch = begun.ProducerEpoch,
            Committed = round % 3 > 0,
        };
        return (await client.CallAsync(end, 5)).ErrorCode;
    }

    /// <summary>A quarter of the messages is due within seconds, the others over the next days. A few are half messages.</summary>
    private static RecordHeader[] DelayHeaders()
    {
        var kind = Random.Shared.Next(100);
        var delayMs = kind < 25 ? 5_000 : Random.Shared.Next(3_600_000, 864_000_000);
        return
        [
            Header("x-message-id", $"{Guid.NewGuid()}"),
            kind == 0 ? Header("x-action", "prepare") : Header("x-delay-ms", $"{delayMs}"),
        ];

        static RecordHeader Header(string name, string value) => new(name, Encoding.ASCII.GetBytes(value));
    }

    private static IncrementalAlterConfigsRequest.AlterConfigsResource QueueSettings(int number)
    {
        (string Name, string Value)[] features =
        [
            ("share.ordering", "key"),
            ("share.max.records.per.second", "10"),
            ("share.retry.backoff.ms", "5000"),
            ("share.record.ttl.ms", "86400000"),
        ];
        var (name, value) = features[number % features.Length];
        return new()
        {
            ResourceType = 32,
            ResourceName = $"workers-{number}",
            Configs =
            [
                new() { Name = "share.auto.offset.reset", Value = "earliest" },
                new() { Name = "errors.deadletterqueue.topic.name", Value = "dlq.jobs" },
                new() { Name = name, Value = value },
            ],
        };
    }

    private static CreateTopicsRequest.CreatableTopic Topic(string name, params string[] settings) =>
        new()
        {
            Name = name,
            NumPartitions = 1,
            ReplicationFactor = 1,
            Configs =
            [
                .. settings
                    .Select(setting => setting.Split('='))
                    .Select(pair => new CreateTopicsRequest.CreatableTopicConfig { Name = pair[0], Value = pair[1] }),
            ],
        };

    private async Task CreateTopicsAsync(CrowdClient admin, List<CreateTopicsRequest.CreatableTopic> topics)
    {
        foreach (var topic in (await admin.CallAsync(new CreateTopicsRequest { Topics = topics, TimeoutMs = 120_000 }, 7)).Topics)
        {
            Check(topic.ErrorCode, topic.ErrorMessage);
            _topicIds[topic.Name] = topic.TopicId;
        }
    }

    private void Count(string name, ErrorCode error) =>
        _tally.AddOrUpdate(error == ErrorCode.None ? name : $"{name} with {error}", 1, (_, count) => count + 1);

    private static List<T> Each<T>(int count, Func<int, T> make) => [.. Enumerable.Range(0, count).Select(make)];

    private static void Check(ErrorCode error, string? message)
    {
        if (error != ErrorCode.None)
            throw new InvalidOperationException($"The node returned {error}: {message}");
    }
}
