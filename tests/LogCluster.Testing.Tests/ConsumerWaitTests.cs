using System.Collections.Concurrent;
using Confluent.Kafka.Admin;

namespace LogCluster.Testing.Tests;

[Trait("Category", "Slow")]
public sealed class ConsumerWaitTests
{
    [Theory]
    [InlineData(GroupProtocol.Classic, 1)]
    [InlineData(GroupProtocol.Consumer, 3)]
    public async Task Consumers_of_the_latest_records_get_all_that_are_sent_after_the_wait(GroupProtocol protocol, int nodeCount)
    {
        await using var kafka = await TestCluster.StartAsync(new() { NodeCount = nodeCount });
        await kafka.CreateTopicAsync("t", partitions: 5);
        using var producer = kafka.Producer();
        await producer.SendAsync("t", "too early");
        await using var first = new Service(kafka, "billing", protocol);
        await kafka.WaitForConsumersAsync("billing", "t");
        await using var second = new Service(kafka, "billing", protocol);
        await kafka.WaitForConsumersAsync("billing", "t", memberCount: 2);

        var values = Clients.Values(5);
        await Task.WhenAll(values.Select((value, index) => producer.ProduceAsync(new TopicPartition("t", index), new() { Value = value })));

        await kafka.WaitForGroupAsync("billing", "t");
        await Wait.UntilAsync(() => first.Values.Count + second.Values.Count >= values.Count);
        Assert.Equal(values, first.Values.Concat(second.Values).Order(StringComparer.Ordinal));
        Assert.NotEmpty(second.Values);
    }

    [Fact]
    public async Task Neither_an_assignment_nor_the_fetches_of_another_group_end_the_wait()
    {
        await using var kafka = await TestCluster.StartAsync();
        await kafka.CreateTopicAsync("t");
        await using var other = new Service(kafka, "audit", GroupProtocol.Classic);
        await kafka.WaitForConsumersAsync("audit", "t");
        // Confluent.Kafka joins by itself, but takes its partitions only in Consume.
        using var idle = new ConsumerBuilder<Ignore, string>(new ConsumerConfig(kafka.ClientConfig()) { GroupId = "billing" }).Build();
        idle.Subscribe("t");
        using var admin = new DependentAdminClientBuilder(idle.Handle).Build();
        await Wait.UntilAsync(() => admin.ListGroup("billing", Wait.DefaultTimeout)?.State == "Stable");

        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => kafka.WaitForConsumersAsync("billing", "t", 1, limit.Token));

        var ready = kafka.WaitForConsumersAsync("billing", "t");
        await Wait.UntilAsync(() => idle.Consume(0) is null && ready.IsCompleted);
        await ready;
    }

    [Fact]
    public async Task Commits_and_heartbeats_come_sooner_than_in_production_unless_a_test_says_otherwise()
    {
        await using var kafka = await TestCluster.StartAsync(new() { Settings = { ["group.streams.heartbeat.interval.ms"] = "5000" } });
        using var admin = new AdminClientBuilder(kafka.ClientConfig()).Build();
        var settings = (await admin.DescribeConfigsAsync([new() { Type = ResourceType.Broker, Name = "1" }]))[0].Entries;
        Assert.Equal(100, new ConsumerConfig(kafka.ClientConfig()).AutoCommitIntervalMs);
        Assert.Equal("1000", settings["group.consumer.heartbeat.interval.ms"].Value);
        Assert.Equal("1000", settings["group.share.heartbeat.interval.ms"].Value);
        Assert.Equal("5000", settings["group.streams.heartbeat.interval.ms"].Value);
        Assert.Equal("0", settings["group.consumer.assignment.interval.ms"].Value);
    }

    /// <summary>A consumer with the default settings, on a thread of its own.</summary>
    private sealed class Service : IAsyncDisposable
    {
        private readonly Task _running;
        private volatile bool _isStopped;

        public Service(TestCluster kafka, string group, GroupProtocol protocol) =>
            _running = Task.Factory.StartNew(
                () => Run(new(kafka.ClientConfig()) { GroupId = group, GroupProtocol = protocol }),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            );

        public ConcurrentQueue<string> Values { get; } = new();

        private void Run(ConsumerConfig config)
        {
            using var consumer = new ConsumerBuilder<Ignore, string>(config).SetLogHandler((_, _) => { }).Build();
            consumer.Subscribe("t");
            while (!_isStopped)
            {
                if (consumer.Consume(50) is { } record)
                    Values.Enqueue(record.Message.Value);
            }
        }

        public async ValueTask DisposeAsync()
        {
            _isStopped = true;
            await _running;
        }
    }
}
