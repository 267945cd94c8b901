using Confluent.Kafka;

namespace LogCluster.Interop.Groups;

/// <summary>Consumer groups of stock clients, while the test kills each node once.</summary>
public abstract class ConsumerGroups : IAsyncLifetime
{
    protected const int Partitions = 4;
    protected const int RecordsPerPartition = 50;
    protected const int Records = Partitions * RecordsPerPartition;

    private IBrokers? _brokers;

    private protected IBrokers Brokers => _brokers!;

    private protected abstract Task<IBrokers> StartAsync(string setting);

    public async Task InitializeAsync() => _brokers = await StartAsync($"num.partitions={Partitions}");

    public async Task DisposeAsync() => await Brokers.DisposeAsync();

    [Fact]
    public async Task Two_Confluent_members_share_a_topic_and_continue_at_their_offsets()
    {
        await ProduceAsync(0);
        var first = Reader("g", "first", Records / 2);
        var second = Reader("g", "second", Records / 2);
        // The second member may read records again that the first one had read, but not committed.
        var seen = (await first).Concat(await second).ToHashSet();
        var rest = await Reader("g", "third", Records - seen.Count);
        Assert.Equal(Expected(0), seen.Concat(rest).Order(StringComparer.Ordinal));

        await Brokers.RestartAsync(killed: true);
        await ProduceAsync(1);
        Assert.Equal(Expected(1), (await Reader("g", "fourth", Records)).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_kafkajs_member_continues_at_the_offset_of_a_Confluent_member()
    {
        await ProduceAsync(0);
        Assert.Equal(Expected(0), (await Reader("mixed", "confluent", Records)).Order(StringComparer.Ordinal));
        await ProduceAsync(1);
        var output = await new Tool(
            "node",
            Path.Combine(Repository.Clients, "kafkajs.cjs"),
            Brokers.Bootstrap,
            "group",
            "t",
            "mixed",
            $"{Records}"
        ).OutputAsync();
        Assert.Equal(Expected(1), output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Order(StringComparer.Ordinal));
        await ProduceAsync(2);
        Assert.Equal(Expected(2), (await Reader("mixed", "confluent", Records)).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_cooperative_rebalance_revokes_only_partitions_that_move()
    {
        await ProduceAsync(0);
        await using var first = new CooperativeMember(Brokers.Bootstrap, "t", "cooperative");
        await Wait.UntilAsync(() => first.Owned.Count == Partitions);

        await using (var second = new CooperativeMember(Brokers.Bootstrap, "t", "cooperative"))
        {
            await Wait.UntilAsync(() => first.Owned.Count == Partitions / 2 && second.Owned.Count == Partitions / 2);
            Assert.Equal(Enumerable.Range(0, Partitions), first.Owned.Concat(second.Owned).Order());
            Assert.Equal(second.Owned, first.Taken);
        }

        await Wait.UntilAsync(() => first.Owned.Count == Partitions);
        Assert.Equal(Partitions / 2, first.Taken.Count);
    }

    private static string[] Expected(int round) =>
        [
            .. from partition in Enumerable.Range(0, Partitions)
            from number in Enumerable.Range(0, RecordsPerPartition)
            select $"{round}-{partition}-{number:000}",
        ];

    protected async Task ProduceAsync(int round)
    {
        using var producer = StockClient.Producer(Brokers.Bootstrap);
        var sends = Expected(round)
            .Select(value => producer.ProduceAsync(new TopicPartition("t", value[2] - '0'), new() { Value = value }));
        await Task.WhenAll(sends);
    }

    /// <summary>
    /// A member that reads some records, commits, and leaves. If other members get the records, it stops after a few seconds.
    /// </summary>
    protected Task<string[]> Reader(string group, string client, int count) =>
        Task.Run(() =>
        {
            var config = new ConsumerConfig
            {
                BootstrapServers = Brokers.Bootstrap,
                GroupId = group,
                ClientId = client,
                AutoOffsetReset = AutoOffsetReset.Earliest,
                EnableAutoCommit = false,
                EnableAutoOffsetStore = true,
                SessionTimeoutMs = 10_000,
            };
            using var consumer = new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
            consumer.Subscribe("t");
            var values = new List<string>();
            var clock = System.Diagnostics.Stopwatch.StartNew();
            while (values.Count < count && clock.Elapsed < Wait.DefaultTimeout)
            {
                if (consumer.Consume(TimeSpan.FromSeconds(1)) is { } result)
                {
                    values.Add(result.Message.Value);
                    consumer.Commit(result);
                }
            }

            consumer.Close();
            return values.ToArray();
        });
}

/// <summary>Runs on one node, and reads its files with Kafka's programs.</summary>
public sealed class ConsumerGroupTests : ConsumerGroups
{
    private BrokerProcess? _broker;

    private protected override async Task<IBrokers> StartAsync(string setting) => _broker = await BrokerProcess.StartAsync(setting);

    [KafkaToolsFact]
    public async Task Kafkas_programs_read_our_groups_and_their_log()
    {
        await ProduceAsync(0);
        Assert.Equal(Records, (await Reader("told", "confluent", Records)).Length);
        var described = await KafkaTools
            .Run("consumer-groups", "--bootstrap-server", _broker!.Bootstrap, "--describe", "--group", "told")
            .OutputAsync();
        Assert.Matches($@"told\s+t\s+0\s+{RecordsPerPartition}\s+{RecordsPerPartition}\s+0\s", described);
        await _broker.TerminateAsync();

        var files = Directory
            .EnumerateDirectories(_broker.DataDirectory, "__consumer_offsets-*")
            .Select(folder => Path.Combine(folder, "00000000000000000000.log"));
        var dumped = await KafkaTools
            .Run("dump-log", "--offsets-decoder", "--files", string.Join(',', files.Where(file => new FileInfo(file).Length > 0)))
            .OutputAsync();
        Assert.Contains("\"group\":\"told\",\"topic\":\"t\",\"partition\":0", dumped, StringComparison.Ordinal);
        Assert.Contains($"\"offset\":{RecordsPerPartition}", dumped, StringComparison.Ordinal);
        Assert.Contains("\"protocolType\":\"consumer\"", dumped, StringComparison.Ordinal);
        Assert.DoesNotContain("isvalid: false", dumped, StringComparison.Ordinal);
    }
}

/// <summary>Runs on three nodes.</summary>
public sealed class ClusterConsumerGroupTests : ConsumerGroups
{
    private protected override async Task<IBrokers> StartAsync(string setting) => await BrokerCluster.StartAsync(setting);
}
