using System.Globalization;
using System.Text.Json;
using Confluent.Kafka;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Groups;

/// <summary>
/// Writes to a topic, starts members of one group on it, and checks their reads and commits. The test disposes the members.
/// </summary>
internal sealed class CheckedGroup : IAsyncDisposable
{
    public const int Partitions = 12;
    public const string Topic = "shared";
    public const string Group = "mixed";
    private static readonly TimeSpan SendPause = TimeSpan.FromMilliseconds(5);

    private readonly GroupLog _log = new(Partitions);
    private readonly List<string> _sent = [];
    private readonly Task _sending;
    private readonly CommittedWatch _committed;
    private volatile bool _stopsSending;

    private CheckedGroup(string bootstrap)
    {
        Bootstrap = bootstrap;
        _sending = Task.Run(SendAsync);
        _committed = new CommittedWatch(bootstrap, Topic, Partitions, Group);
    }

    private string Bootstrap { get; }

    public static async Task<CheckedGroup> StartAsync(string bootstrap, short replicationFactor)
    {
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync([
            new()
            {
                Name = Topic,
                NumPartitions = Partitions,
                ReplicationFactor = replicationFactor,
            },
        ]);
        return new CheckedGroup(bootstrap);
    }

    /// <summary>Stops writing. Every record must be read and committed, none again after its commit, and offsets must only grow.</summary>
    public async Task CheckAsync()
    {
        await UntilMoreIsCommittedAsync(TimeSpan.FromSeconds(2));
        _stopsSending = true;
        await _sending;
        await UntilAsync(() => _log.ValueCount >= _sent.Count, () => $"{_log.ValueCount} of {_sent.Count} records were seen");
        _log.CheckAllSeen(_sent);
        _log.CheckNoneProcessedAgainAfterItsCommit();
        await UntilAsync(() => _committed.Sum >= _sent.Count, () => $"{_committed.Sum} of {_sent.Count} records were committed");
        _committed.CheckOnlyGrew(DescribeCommits);
    }

    private string DescribeCommits(int partition, long from, long to)
    {
        var stored = CommitHistory
            .Read(Bootstrap, Group, Topic, partition)
            .Where(commit => commit.Offset >= from && commit.Offset <= to)
            .Select(commit => $"{commit.Offset} at {commit.Time:O}");
        var reported = _log.CommitsOf(partition)
            .Where(commit => commit.Offset >= from && commit.Offset <= to)
            .Select(commit => $"{commit.Offset} by {commit.Member}");
        return $"The log contains: {string.Join(", ", stored)}. Members that print commits reported: {string.Join(", ", reported)}.";
    }

    /// <summary>Waits until the group has committed the records that the producer sends in this span from now on.</summary>
    public Task UntilMoreIsCommittedAsync(TimeSpan span)
    {
        var wanted = _sent.Count + (int)(span / SendPause);
        return UntilAsync(() => _committed.Sum >= wanted, () => $"{_committed.Sum} of {wanted} records were committed");
    }

    /// <summary>Waits until the group is stable with members of exactly these types, and returns logctl's row for each.</summary>
    public async Task<List<JsonElement>> UntilStableAsync(params string[] types)
    {
        var describe = QuorumText.Logctl(Bootstrap, "groups", "describe", Group, "--members", "-o", "jsonl");
        var rows = RowsOf((await Wait.ForAsync(describe.TryAsync, result => IsStable(RowsOf(result.Output)), Wait.LongTimeout)).Output);
        var owned = rows.SelectMany(row => row.GetProperty("partitions").EnumerateArray()).Select(name => $"{name}").ToList();
        Assert.Distinct(owned, StringComparer.Ordinal);
        Assert.Equal(Partitions, owned.Count);
        _log.ForgetReaders();
        return rows;

        static List<JsonElement> RowsOf(string output) =>
            [.. output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => JsonElement.Parse(line))];

        bool IsStable(List<JsonElement> members) =>
            members
                .Where(row => row.GetProperty("state").ValueEquals("Stable"))
                .Select(row => row.TryGetProperty("type", out var type) ? $"{type}" : "classic")
                .Order(StringComparer.Ordinal)
                .SequenceEqual(types, StringComparer.Ordinal);
    }

    /// <summary>Sends the records to the partitions in turn. The client retries batches without an acknowledgement.</summary>
    private async Task SendAsync()
    {
        using var producer = new ProducerBuilder<Null, string>(
            new ProducerConfig
            {
                BootstrapServers = Bootstrap,
                EnableIdempotence = true,
                LingerMs = 5,
            }
        ).SetLogHandler((_, _) => { }).SetErrorHandler((_, _) => { }).Build();
        for (var number = 0; !_stopsSending; number++)
        {
            var value = number.ToString(CultureInfo.InvariantCulture);
            _sent.Add(value);
            producer.Produce(new TopicPartition(Topic, number % Partitions), new() { Value = value });
            await RealTime.PassAsync(SendPause);
        }

        Assert.Equal(0, producer.Flush(Wait.LongTimeout));
    }

    public MemberProcess Script(string name, string interpreter, string file, params string[] more) =>
        new(line => _log.OnLine(name, line), interpreter, [Path.Combine(Repository.Clients, file), Bootstrap, Topic, Group, .. more]);

    public ConfluentMember Confluent(string name, string? instanceId = null, GroupProtocol protocol = GroupProtocol.Classic) =>
        new(Bootstrap, Topic, Group, name, instanceId, _log, protocol);

    public MemberProcess Kcat() => new(OnKcatLine, "kcat", KcatArguments());

    private string[] KcatArguments() =>
        [
            "-b",
            Bootstrap,
            "-u",
            "-q",
            "-f",
            "%p %o %s\n",
            "-X",
            "auto.offset.reset=earliest",
            "-X",
            "session.timeout.ms=10000",
            "-X",
            "partition.assignment.strategy=roundrobin",
            "-X",
            "auto.commit.interval.ms=500",
            "-G",
            Group,
            Topic,
        ];

    private void OnKcatLine(string line) => _log.OnRead("kcat", line.Split(' ')[2]);

    /// <summary>Starts a Java member that uses the consumer protocol (KIP-848), and commits synchronously.</summary>
    public MemberProcess Java()
    {
        var (file, arguments) = KafkaTools.Class(Path.Combine(Repository.Clients, "Member.java"), Bootstrap, Topic, Group);
        return new(line => _log.OnLine("java", line), file, arguments);
    }

    /// <summary>Starts Kafka's console consumer, which uses the classic protocol, and commits automatically.</summary>
    public MemberProcess ClassicJava() =>
        new(
            OnJavaLine,
            KafkaTools.Script,
            [
                "console-consumer",
                "--bootstrap-server",
                Bootstrap,
                "--topic",
                Topic,
                "--group",
                Group,
                "--from-beginning",
                "--command-property",
                "partition.assignment.strategy=org.apache.kafka.clients.consumer.RoundRobinAssignor",
                "--command-property",
                "auto.commit.interval.ms=500",
                "--formatter-property",
                "print.partition=true",
                "--formatter-property",
                "print.offset=true",
            ]
        );

    private void OnJavaLine(string line)
    {
        // The line is Partition:3<tab>Offset:17<tab>VALUE.
        if (line.Split('\t') is [_, _, var value])
            _log.OnRead("java", value);
    }

    public Task UntilReadAsync(MemberProcess? newest, params string[] members) =>
        UntilAsync(
            () => _log.Readers.IsSupersetOf(members),
            () => $"{string.Join(", ", members.Except(_log.Readers))} read nothing; the newest said: {newest?.Errors}"
        );

    private static Task UntilAsync(Func<bool> condition, Func<string> otherwise) => Wait.UntilAsync(condition, otherwise, Wait.LongTimeout);

    public async ValueTask DisposeAsync()
    {
        _stopsSending = true;
        await _committed.DisposeAsync();
    }
}
