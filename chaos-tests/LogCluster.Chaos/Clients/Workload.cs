using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Clients;

/// <summary>
/// The clients of a trial: producers with acks=0, 1 and all, idempotent ones on many topics and on a compacted one, a copier with
/// transactions, a reader without a group, two classic groups and one of the consumer protocol. They are written with librdkafka and
/// kafkajs.
/// </summary>
internal sealed class Workload : IAsyncDisposable
{
    public const string Ordered = "ordered";

    /// <summary>The copies of <see cref="Ordered"/>.</summary>
    public const string Copied = "copied";

    /// <summary>A topic that keeps the last record of each key.</summary>
    public const string Compacted = "compacted";

    public const int Keys = 20;

    /// <summary>Topics that the scenario may delete.</summary>
    public static readonly string[] Fleeting = ["fleeting-0", "fleeting-1"];

    /// <summary>Topics whose segments go to the bucket, if the cluster has one.</summary>
    public static readonly string[] Tiered = [Ordered, Copied, Scripted];

    private const string Scripted = "scripted";
    private const string LeaderOnly = "leader-only";
    private const string Unacknowledged = "unacknowledged";
    private const string Many = "many";
    private const string Group = "readers";
    private const string ConsumerGroup = "consumer-readers";
    private const int Partitions = 3;
    private const int ManyTopics = 20;

    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan SlowPace = TimeSpan.FromMilliseconds(25);

    private readonly HistoryWriter _history;
    private readonly List<IAsyncDisposable> _producers = [];
    private readonly List<IAsyncDisposable> _readers = [];

    private Workload(HistoryWriter history) => _history = history;

    /// <summary>All partitions that have records.</summary>
    public static TopicPartition[] All { get; } =
    [.. Of(Ordered), .. Of(Copied), .. Of(Scripted), .. Of(LeaderOnly), .. Of(Unacknowledged), .. ManyPartitions, new(Compacted, 0)];

    /// <summary>One of the topics that share a producer.</summary>
    public static string AnyOfMany(Random random) => $"{Many}-{random.Next(ManyTopics)}";

    private static IEnumerable<TopicPartition> ManyPartitions =>
        Enumerable.Range(0, ManyTopics).Select(topic => new TopicPartition($"{Many}-{topic}", 0));

    private static TopicPartition[] Of(string topic) =>
        [.. Enumerable.Range(0, Partitions).Select(partition => new TopicPartition(topic, partition))];

    public static async Task<Workload> StartAsync(Cluster cluster, string bootstrap, HistoryWriter history)
    {
        using (var admin = StockClient.Admin(bootstrap))
            await admin.CreateTopicsAsync(
                All.GroupBy(partition => partition.Topic)
                    .Select(topic => new TopicSpecification
                    {
                        Name = topic.Key,
                        NumPartitions = topic.Count(),
                        ReplicationFactor = Cluster.Size,
                        Configs = cluster.Bucket is not null && Tiered.Contains(topic.Key) ? TieredConfigs : ConfigsOf(topic.Key),
                    })
            );
        await cluster.AwaitServiceAsync();
        var (workload, hasBursts) = (new Workload(history), cluster.LoopDisks.Count > 0);
        history.Add(new ReaderStarted(Group, [.. Of(Ordered).Select(RecordProducer.NameOf)]));
        history.Add(new ReaderStarted(ConsumerGroup, [.. Of(Ordered).Select(RecordProducer.NameOf)]));
        workload._producers.AddRange([
            new RecordProducer(bootstrap, history, "idempotent", Acks.All, isIdempotent: true, Pace, Of(Ordered)),
            new RecordProducer(bootstrap, history, "acks-1", Acks.Leader, isIdempotent: false, SlowPace, Of(LeaderOnly)),
            new RecordProducer(bootstrap, history, "acks-0", Acks.None, isIdempotent: false, SlowPace, Of(Unacknowledged)),
            new RecordProducer(bootstrap, history, "many-topics", Acks.All, isIdempotent: true, SlowPace, [.. ManyPartitions], hasBursts),
            new RecordProducer(bootstrap, history, "keyed", Acks.All, isIdempotent: true, SlowPace, [new(Compacted, 0)]),
            ScriptClient.Producer(bootstrap, history, Scripted, Partitions),
            new TransactionalCopier(bootstrap, history, Ordered, Copied).Start(),
            new Bystander(bootstrap, Fleeting),
        ]);
        workload._readers.AddRange([
            new RecordReader(bootstrap, history, "reader", [.. Of(Ordered), .. Of(Copied), .. Of(LeaderOnly), .. Of(Scripted)]),
            new GroupMember(bootstrap, history, Group, "member-1", Ordered),
            new GroupMember(bootstrap, history, Group, "member-2", Ordered),
            new CommittedOffsets(bootstrap, history, Group, Of(Ordered)),
            new GroupMember(bootstrap, history, ConsumerGroup, "consumer-1", Ordered, GroupProtocol.Consumer),
            new GroupMember(bootstrap, history, ConsumerGroup, "consumer-2", Ordered, GroupProtocol.Consumer),
            new CommittedOffsets(bootstrap, history, ConsumerGroup, Of(Ordered)),
            ScriptClient.Member(bootstrap, history, Scripted, Partitions, "kafkajs-readers"),
        ]);
        return workload;
    }

    private static Dictionary<string, string> TieredConfigs =>
        new()
        {
            ["remote.storage.enable"] = "true",
            ["segment.ms"] = "2000",
            ["local.retention.ms"] = "1000",
        };

    /// <summary>Compaction leaves the active segment alone, so the compacted topic begins another one each second.</summary>
    private static Dictionary<string, string>? ConfigsOf(string topic) =>
        topic == Compacted
            ? new()
            {
                ["cleanup.policy"] = "compact",
                ["segment.ms"] = "1000",
                ["min.cleanable.dirty.ratio"] = "0.01",
            }
            : null;

    /// <summary>
    /// Stops the producers, and the readers when they have read everything. Completes when every operation has its outcome.
    /// </summary>
    /// <param name="timeout">
    /// How long the readers may take. It must exceed what the scenario allows, so that the checker notices those that stand still.
    /// </param>
    public async Task StopAsync(TimeSpan timeout)
    {
        await DisposeAsync(_producers);
        await Wait.IsReachedAsync(() => Task.FromResult(_history.IsAllRead), timeout);
        _history.Add(new ClientsStopped(HistoryWriter.NowMs));
        await DisposeAsync(_readers);
    }

    private static async Task DisposeAsync(List<IAsyncDisposable> clients)
    {
        await Task.WhenAll(clients.Select(client => client.DisposeAsync().AsTask()));
        clients.Clear();
    }

    public async ValueTask DisposeAsync()
    {
        await DisposeAsync(_producers);
        await DisposeAsync(_readers);
    }
}
