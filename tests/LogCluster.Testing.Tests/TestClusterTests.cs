using System.Collections.Concurrent;
using Xunit.Abstractions;

namespace LogCluster.Testing.Tests;

public sealed class TestClusterTests(ITestOutputHelper output)
{
    [Fact]
    public async Task A_node_keeps_sixty_megabytes_across_a_kill()
    {
        var lines = new ConcurrentQueue<string>();
        await using var kafka = await TestCluster.StartAsync(log: lines.Enqueue);
        var values = Clients.Values(60_000);
        using var producer = kafka.Producer();
        await producer.SendAsync("t", values);
        await kafka.Nodes[0].RestartAsync();
        using var consumer = kafka.Consumer("t");
        Assert.Equal(values, consumer.Take(values.Count));
        Assert.Contains(lines, line => line.Contains("node 1 Information", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_paused_node_responds_only_after_it_resumes()
    {
        await using var kafka = await TestCluster.StartAsync();
        using var producer = kafka.Producer();
        await producer.SendAsync("t", "a");
        await kafka.Nodes[0].PauseAsync();
        var sent = producer.SendAsync("t", "b");
        // A request of another client times out meanwhile.
        using var other = kafka.Consumer("t");
        Assert.Throws<KafkaException>(() => other.QueryWatermarkOffsets(new("t", 0), TimeSpan.FromSeconds(1)));
        Assert.False(sent.IsCompleted);
        kafka.Nodes[0].Resume();
        await sent;
    }

    [Fact]
    public async Task A_delay_of_half_an_hour_ends_when_the_clock_moves()
    {
        await using var kafka = await TestCluster.StartAsync();
        await kafka.CreateTopicAsync("due");
        await kafka.CreateTopicAsync(
            "later",
            config: new()
            {
                ["exchange.type"] = "fanout",
                ["exchange.bindings"] = "due",
                ["exchange.delay.ms"] = "1800000",
            }
        );
        using var producer = kafka.Producer();
        using var consumer = kafka.Consumer("due");
        foreach (var value in (string[])["before any step", "after a step"])
        {
            await producer.SendAsync("later", value);
            kafka.AdvanceClock(TimeSpan.FromMinutes(25));
            Assert.Null(consumer.Consume(1_000));
            kafka.AdvanceClock(TimeSpan.FromMinutes(5));
            Assert.Equal([value], consumer.Take(1));
        }
    }

    [Fact]
    public async Task Only_a_topic_that_sets_a_retention_loses_records_when_the_clock_moves()
    {
        await using var kafka = await TestCluster.StartAsync();
        await kafka.CreateTopicAsync("short", config: new() { ["retention.ms"] = "3600000" });
        using var producer = kafka.Producer();
        await producer.SendAsync("short", "a");
        await producer.SendAsync("kept", "a");
        kafka.AdvanceClock(TimeSpan.FromDays(30));
        using var consumer = kafka.Consumer("kept");
        await Wait.UntilAsync(() => StartOf("short") == 1);
        // When a second pass of retention has deleted a record, the first one has seen every topic.
        await producer.SendAsync("short", "b");
        kafka.AdvanceClock(TimeSpan.FromDays(30));
        await Wait.UntilAsync(() => StartOf("short") == 2);
        Assert.Equal(0, StartOf("kept"));

        long StartOf(string topic) => consumer.QueryWatermarkOffsets(new(topic, 0), Wait.DefaultTimeout).Low;
    }

    [Fact]
    public async Task A_group_has_caught_up_when_only_markers_and_aborted_records_are_left()
    {
        await using var kafka = await TestCluster.StartAsync();
        using var producer = kafka.Producer(config => config.TransactionalId = "writer");
        producer.InitTransactions(Wait.DefaultTimeout);
        producer.BeginTransaction();
        await producer.SendAsync("t", "a", "b");
        producer.CommitTransaction();
        producer.BeginTransaction();
        await producer.SendAsync("t", "c");
        producer.AbortTransaction();
        var caughtUp = kafka.WaitForGroupAsync("readers", "t");
        using var consumer = kafka.Consumer("t");
        consumer.Commit(consumer.Consume(Wait.DefaultTimeout));
        // A second wait gives up meanwhile.
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(1));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => kafka.WaitForGroupAsync("readers", "t", limit.Token));
        Assert.False(caughtUp.IsCompleted);
        consumer.Commit(consumer.Consume(Wait.DefaultTimeout));
        await caughtUp;
    }

    [Fact]
    public async Task Users_log_in_over_TLS_and_need_ACLs()
    {
        await using var kafka = await TestCluster.StartAsync(
            new()
            {
                UseTls = true,
                Users = { ["root"] = "a\"b],", ["guest"] = "secret" },
                SuperUser = "root",
            },
            output.WriteLine
        );
        var values = Clients.Values(5_000);
        using var root = kafka.Producer();
        await root.SendAsync("t", values);
        using var consumer = kafka.Consumer("t");
        Assert.Equal(values, consumer.Take(values.Count));
        using var guest = kafka.Producer(
            config => (config.EnableIdempotence, config.SaslMechanism) = (false, SaslMechanism.Plain),
            "guest"
        );
        var refusal = await Assert.ThrowsAnyAsync<KafkaException>(() => guest.SendAsync("t", "a"));
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, refusal.Error.Code);
    }

    [Fact]
    public async Task A_refused_topic_and_a_disposed_cluster_throw_at_once()
    {
        var kafka = await TestCluster.StartAsync();
        await kafka.CreateTopicAsync("t");
        await Assert.ThrowsAsync<InvalidOperationException>(() => kafka.CreateTopicAsync("t"));
        var wait = kafka.WaitForLeaderAsync("missing");
        await kafka.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => wait);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => kafka.Nodes[0].RestartAsync());
    }

    [Theory]
    [InlineData("listeners", "PLAINTEXT://:9092")]
    [InlineData("num.partitions", "many")]
    [InlineData("num.partition", "3")]
    public async Task A_wrong_setting_is_named(string key, string value)
    {
        var fault = await Assert.ThrowsAsync<ArgumentException>(() => TestCluster.StartAsync(new() { Settings = { [key] = value } }));
        Assert.Contains(key, fault.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_open_transaction_times_out_when_the_clock_moves()
    {
        await using var kafka = await TestCluster.StartAsync();
        using var producer = kafka.Producer(config => (config.TransactionalId, config.TransactionTimeoutMs) = ("writer", 600_000));
        producer.InitTransactions(Wait.DefaultTimeout);
        producer.BeginTransaction();
        await producer.SendAsync("t", "aborted");
        using var other = kafka.Producer();
        await other.SendAsync("t", "behind it");
        kafka.AdvanceClock(TimeSpan.FromMinutes(30));
        using var consumer = kafka.Consumer("t");
        Assert.Equal(["behind it"], consumer.Take(1));
    }
}
