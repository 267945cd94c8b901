using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Groups;

/// <summary>
/// The Kafka Streams application <c>clients/WordCount.java</c>: two stateless tasks, and two stateful ones with a standby each. While a
/// test waits, it writes words and checks that the committed counts of each word are 1, 2, 3 and so on. Not thread-safe.
/// </summary>
internal sealed class WordCount(string bootstrap, string protocol, params string[] settings) : IAsyncDisposable
{
    public const string Alone = "RUNNING active=4 standby=0 located=4";
    public const string Shared = "RUNNING active=2 standby=1 located=4";

    private const int WordKinds = 7;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("logcluster-streams-");
    private readonly Dictionary<int, MemberProcess> _instances = [];
    private readonly ConcurrentDictionary<int, string> _states = [];
    private readonly Dictionary<string, int> _counts = new(StringComparer.Ordinal);
    private readonly IProducer<Null, string> _producer = new ProducerBuilder<Null, string>(
        new ProducerConfig(StockClient.Reaching(bootstrap)) { EnableIdempotence = true }
    ).Build();
    private readonly IConsumer<string, string> _consumer = new ConsumerBuilder<string, string>(
        new ConsumerConfig(StockClient.Reaching(bootstrap))
        {
            GroupId = "check",
            EnableAutoCommit = false,
            IsolationLevel = IsolationLevel.ReadCommitted,
        }
    ).Build();
    private readonly List<string> _words = [];

    private static string ClassPath => Path.Combine(KafkaTools.Libraries!, "*");

    public async Task PrepareAsync()
    {
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync([
            new() { Name = "words", NumPartitions = 2 },
            new TopicSpecification { Name = "counts", NumPartitions = 1 },
        ]);
        await admin.IncrementalAlterConfigsAsync(
            new()
            {
                [new() { Type = ResourceType.Group, Name = "word-count" }] =
                [
                    new()
                    {
                        Name = "streams.num.standby.replicas",
                        Value = "1",
                        IncrementalOperation = AlterConfigOpType.Set,
                    },
                ],
            }
        );
        // A Kafka broker may learn of a new partition after its creation has returned.
        await Wait.RetryAsync(
            () => Task.FromResult(_consumer.QueryWatermarkOffsets(new("counts", 0), Wait.DefaultTimeout)),
            e => e is KafkaException
        );
        _consumer.Assign(new TopicPartitionOffset("counts", 0, Offset.Beginning));
        // Makes the cluster create the topic of the offsets.
        _consumer.Committed(Wait.DefaultTimeout);
    }

    /// <summary>Continues in a restored or promoted cluster. The counts are checked from the beginning, against its words.</summary>
    public void Resume()
    {
        // The end offsets do not tell the number of words, because the logs end in an offset gap.
        using var reader = new ConsumerBuilder<Ignore, string>(
            new ConsumerConfig(StockClient.Reaching(bootstrap))
            {
                GroupId = "check",
                EnableAutoCommit = false,
                EnablePartitionEof = true,
            }
        ).Build();
        reader.Assign([new TopicPartitionOffset("words", 0, Offset.Beginning), new("words", 1, Offset.Beginning)]);
        for (var ended = new HashSet<Partition>(); ended.Count < reader.Assignment.Count; )
        {
            var read = reader.Consume(Wait.DefaultTimeout);
            if (read.IsPartitionEOF)
                ended.Add(read.Partition);
            else
                _words.Add(read.Message.Value);
        }

        Assert.True(_words.Count > WordKinds);
        _consumer.Assign(new TopicPartitionOffset("counts", 0, Offset.Beginning));
    }

    /// <summary>Writes words and checks their counts until a task ends.</summary>
    public async Task RunDuringAsync(Task task)
    {
        await UntilAsync("the task", () => task.IsCompleted, writes: true);
        await task;
    }

    /// <summary>An instance that ran before finds its state directory again.</summary>
    public void Start(int instance)
    {
        string[] classic = ["num.standby.replicas=1", "session.timeout.ms=10000", "heartbeat.interval.ms=500"];
        _states[instance] = "not started";
        _instances.Add(
            instance,
            new(
                line => _states[instance] = line,
                "java",
                [
                    "-Xmx256m",
                    $"-Djava.io.tmpdir={_directory.FullName}",
                    "-cp",
                    ClassPath,
                    Path.Combine(Repository.Clients, "WordCount.java"),
                    $"bootstrap.servers={bootstrap}",
                    $"group.protocol={protocol}",
                    $"state.dir={_directory.FullName}/{instance}",
                    $"application.server=localhost:{instance}",
                    .. protocol is "classic" ? classic : [],
                    .. settings,
                ]
            )
        );
    }

    public async Task KillAsync(int instance)
    {
        await _instances[instance].DisposeAsync();
        _instances.Remove(instance);
    }

    /// <summary>Completes when all instances print this state, and have counted words that were written after that.</summary>
    public async Task RunUntilAsync(string state)
    {
        await UntilAsync(state, () => AllAre(state), writes: true);
        var goal = _words.Count + WordKinds;
        await UntilAsync("progress", () => _counts.Values.Sum() >= goal, writes: true);
    }

    public Task WaitWithoutTasksAsync() =>
        UntilAsync(
            "no tasks",
            () => _states.Values.All(state => state.StartsWith("RUNNING active=0 standby=0", StringComparison.Ordinal)),
            writes: true
        );

    /// <summary>Checks the totals. Then one instance fails, which must stop all of them.</summary>
    public async Task CompleteAsync()
    {
        await UntilAsync("all counts", () => _counts.Values.Sum() >= _words.Count, writes: false);
        await _producer.ProduceAsync("words", new() { Value = "poison" });
        await UntilAsync("the shutdown", () => AllAre("ERROR"), writes: false);
        Assert.Equal(_words.CountBy(word => word, StringComparer.Ordinal).ToDictionary(StringComparer.Ordinal), _counts);
    }

    /// <summary>The members and their tasks, as Kafka's own tool prints them.</summary>
    public async Task<string[]> DescribeMembersAsync()
    {
        var output = await new Tool(
            "java",
            "-cp",
            ClassPath,
            "org.apache.kafka.tools.streams.StreamsGroupCommand",
            "--bootstrap-server",
            bootstrap,
            "--describe",
            "--members",
            "--group",
            "word-count"
        ).OutputAsync();
        string[] members =
        [
            .. output.Split('\n').Where(line => line.Contains("ACTIVE", StringComparison.Ordinal)).Order(StringComparer.Ordinal),
        ];
        Assert.True(members.Length == _instances.Count, output);
        return members;
    }

    private static string WordOf(int index) => $"word-{index % WordKinds}";

    private bool AllAre(string state) => _instances.Keys.All(instance => _states[instance] == state);

    private async Task UntilAsync(string goal, Func<bool> isReached, bool writes)
    {
        for (var watch = Stopwatch.StartNew(); !isReached(); await RealTime.PassAsync(50))
        {
            if (watch.Elapsed > Wait.LongTimeout)
                Assert.Fail(
                    $"Waited for {goal}:\n{string.Join('\n', _instances.Select(one => $"{_states[one.Key]}\n{one.Value.Errors}"))}"
                );
            if (writes)
            {
                _words.Add(WordOf(_words.Count));
                await _producer.ProduceAsync("words", new() { Value = _words[^1] });
            }

            for (var read = _consumer.Consume(0); read is not null; read = _consumer.Consume(0))
            {
                var (word, count) = (read.Message.Key, int.Parse(read.Message.Value, CultureInfo.InvariantCulture));
                Assert.Equal((word, _counts.GetValueOrDefault(word) + 1), (word, count));
                _counts[word] = count;
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var instance in _instances.Values)
            await instance.DisposeAsync();
        _producer.Dispose();
        _consumer.Dispose();
        _directory.Delete(recursive: true);
    }
}
