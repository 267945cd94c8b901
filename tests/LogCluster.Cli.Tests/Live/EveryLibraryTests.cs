using System.Collections.Concurrent;
using System.Text.Json;
using Confluent.Kafka;
using LogCluster.Cli.Tests.Support;
using LogCluster.Harness.Clients;
using static LogCluster.Cli.Tests.Support.ClientHabits;

namespace LogCluster.Cli.Tests.Live;

/// <summary>
/// The guarantees of exchanges, holds and queues, with each client library that has the feature, and with two of them mixed.
/// </summary>
public sealed class EveryLibraryTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [KafkaStreamsFact]
    public Task Exchanges_keep_their_promises_for_Java() => CheckExchangeAsync(Java, Librdkafka);

    [Fact]
    public Task Exchanges_keep_their_promises_for_librdkafka_and_kafkajs() => CheckExchangeAsync(KafkaJs, Librdkafka);

    [KafkaStreamsFact]
    public Task A_hold_fences_Java_and_librdkafka_in_one_group() => CheckHoldAsync(Java, Librdkafka);

    [Fact]
    public Task A_hold_fences_librdkafka_and_kafkajs() => Task.WhenAll(CheckHoldAsync(Librdkafka), CheckHoldAsync(KafkaJs));

    [KafkaStreamsFact]
    public Task Queues_keep_their_promises_for_Java() => Task.WhenAll(CheckQueueAsync(Java), CheckQueueAsync(Java, Librdkafka));

    [Fact]
    public Task Queues_keep_their_promises_for_librdkafka() => CheckQueueAsync(Librdkafka);

    [Fact]
    public async Task A_hold_loses_nothing_in_partitions_without_a_commit()
    {
        var printed = new ConcurrentQueue<string>();
        await Logctl.LinesAsync("topics create idle --partitions 2");
        await Logctl.LinesAsync("produce idle -p 0", "old");
        await using var member = new RunningMember(live.Broker.Bootstrap, "idle", "idle", message => printed.Enqueue(message.Value));
        await UntilAssignedAsync("idle", memberCount: 1);

        (await Logctl.RunAsync("groups pause idle")).Failed(1, "no commit for idle-0,");
        await Logctl.LinesAsync("groups pause idle --uncommitted latest");
        await Logctl.LinesAsync("produce idle -p 0", "a");
        await Logctl.LinesAsync("produce idle -p 1", "b");
        await Logctl.LinesAsync("groups resume idle");

        await member.UntilAsync(() => printed.Count >= 2);
        Assert.Equal(["a", "b"], printed.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task After_a_reset_by_kafkajs_an_undo_takes_back_an_older_one_only_on_request()
    {
        await Logctl.LinesAsync("topics create undone");
        await Logctl.LinesAsync("produce undone", "a\nb\nc");
        await Logctl.LinesAsync("offsets commit undone --offset undone:0=1 --execute");
        await Logctl.LinesAsync("offsets commit undone --offset undone:0=2 --execute");
        await new ClientHabits(live.Broker.Bootstrap, "undone").ResetWithKafkaJsAsync(3);

        (await Logctl.RunAsync("offsets undo undone --execute")).Failed(1, "--even-if-moved");
        Assert.Equal(["3 1"], await Logctl.ColumnsAsync("offsets undo undone --execute --even-if-moved", "current", "new"));
    }

    [Fact]
    public async Task An_undo_restores_the_leader_epoch_by_which_a_consumer_notices_a_truncation()
    {
        await Logctl.LinesAsync("topics create epochs");
        await Logctl.LinesAsync("produce epochs", "a");
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(
            new ConsumerConfig { BootstrapServers = live.Broker.Bootstrap, GroupId = "epochs" }
        ).Build();
        consumer.Commit([new TopicPartitionOffset("epochs", 0, 1, leaderEpoch: 0)]);
        await Logctl.LinesAsync("offsets reset epochs --all-topics --to 0 --execute");
        await Logctl.LinesAsync("offsets undo epochs --execute");
        Assert.Equal(0, consumer.Committed([new("epochs", 0)], Wait.DefaultTimeout)[0].LeaderEpoch);
    }

    [Fact]
    public async Task Logctl_begins_a_queue_where_its_workers_would()
    {
        await Logctl.LinesAsync("topics create recent");
        await Logctl.LinesAsync("produce recent", "old");
        await Logctl.LinesAsync("config alter group/recent --set share.auto.offset.reset=latest");
        Assert.Empty(await Logctl.LinesAsync("consume recent --share-group recent"));
    }

    /// <summary>Each library sends messages, and then each one, also the same, cancels, replaces, decides and repeats them.</summary>
    private async Task CheckExchangeAsync(params string[] libraries)
    {
        var (exchange, target) = ($"exchange-{libraries[0]}", $"target-{libraries[0]}");
        await Logctl.LinesAsync($"topics create {target} checks-{libraries[0]}");
        await Logctl.LinesAsync(
            $"topics create {exchange} --partitions 6 --config exchange.type=fanout --config exchange.bindings={target} "
                + $"--config exchange.deduplication.window.ms=3600000 --config exchange.check.topic=checks-{libraries[0]}"
        );
        (string Name, string First, string Second, string? Arrives)[] stories =
        [
            ("cancel", "x-delay-ms=3600000", "x-action=cancel", null),
            ("replace", "x-delay-ms=3600000", "x-action=replace x-delay-ms=100", "-again"),
            ("commit", "x-action=prepare", "x-action=commit", ""),
            ("rollback", "x-action=prepare", "x-action=rollback", null),
            ("duplicate", "x-delay-ms=0", "x-delay-ms=0", ""),
        ];
        var cases = (
            from first in libraries
            from second in libraries
            from story in stories
            from number in Enumerable.Range(0, 6)
            select (First: first, Second: second, Story: story, Id: $"{story.Name}-{first}-{second}-{number}")
        ).ToList();
        var habits = new ClientHabits(live.Broker.Bootstrap, exchange);
        foreach (var own in cases.GroupBy(one => one.First, StringComparer.Ordinal))
            await habits.ProduceAsync(own.Key, own.Select(one => $"{one.Id} {one.Id} x-message-id={one.Id} {one.Story.First}"));
        await Wait.UntilAsync(() => StockClient.EndOffset(live.Broker.Bootstrap, target) == cases.Count / stories.Length);
        foreach (var own in cases.GroupBy(one => one.Second, StringComparer.Ordinal))
            await habits.ProduceAsync(own.Key, own.Select(one => $"{one.Id} {one.Id}-again x-message-id={one.Id} {one.Story.Second}"));

        var expected = cases.Where(one => one.Story.Arrives is not null).Select(one => one.Id + one.Story.Arrives).ToList();
        await Wait.UntilAsync(() => StockClient.EndOffset(live.Broker.Bootstrap, target) >= expected.Count);
        await Wait.ForAsync(() => Logctl.ColumnsAsync($"exchanges pending {exchange}", "id"), pending => pending.Length == 0);
        Assert.Equal(expected.Order(StringComparer.Ordinal), (await Logctl.LinesAsync($"consume {target}")).Order(StringComparer.Ordinal));
    }

    /// <summary>The members keep committing offset 2, while the operator moves one partition back and the other forward.</summary>
    private async Task CheckHoldAsync(params string[] libraries)
    {
        var (name, printed) = ($"held-{libraries[0]}", new ConcurrentQueue<string>());
        await Logctl.LinesAsync($"topics create {name} --partitions 2");
        await Logctl.LinesAsync($"offsets reset {name} --topic {name} --to 0 --execute");
        var habits = new ClientHabits(live.Broker.Bootstrap, name);
        await using var first = habits.StartMember(libraries[0], printed);
        await using var second = libraries is [_, var other] ? habits.StartMember(other, printed) : null;
        await UntilAssignedAsync(name, libraries.Length);
        await Logctl.LinesAsync($"produce {name} -p 0", "a\nb");
        await Logctl.LinesAsync($"produce {name} -p 1", "c\nd");
        await Wait.ForAsync(OffsetsAsync, offsets => offsets is ["2", "2"]);

        await Logctl.LinesAsync($"groups pause {name}");
        await Logctl.LinesAsync($"produce {name} -p 1", "skipped");
        await Logctl.LinesAsync($"offsets commit {name} --offset {name}:0=1 --offset {name}:1=3 --execute");
        await UntilMoreCommitsAsync();
        Assert.Equal(["1", "3"], await OffsetsAsync());

        await Logctl.LinesAsync($"groups resume {name}");
        await Wait.UntilAsync(() => printed.Count(line => line == "b") == 2);
        await Wait.ForAsync(OffsetsAsync, offsets => offsets[0] == "2");
        await UntilMoreCommitsAsync();
        Assert.Equal(["2", "3"], await OffsetsAsync());
        Assert.Equal(["a", "b", "b", "c", "d"], printed.Where(line => line != Committed).Order(StringComparer.Ordinal));

        Task<string[]> OffsetsAsync() => Logctl.ColumnsAsync($"offsets list {name}", "offset");

        Task UntilMoreCommitsAsync()
        {
            var before = printed.Count;
            return Wait.UntilAsync(() => printed.Count > before + 4);
        }
    }

    /// <summary>Each job arrives once, a released one until its last attempt, and no partition waits for the backlog of another.</summary>
    private async Task CheckQueueAsync(params string[] libraries)
    {
        const int JobCount = 20_000;
        var name = $"jobs-{string.Join('-', libraries)}";
        var (ofFirst, ofSecond) = (new ConcurrentQueue<string>(), new ConcurrentQueue<string>());
        await Logctl.LinesAsync($"topics create {name} dlq.{name} --partitions 2 --config errors.deadletterqueue.group.enable=true");
        await Logctl.LinesAsync(
            $"config alter group/{name} --set share.auto.offset.reset=earliest --set errors.deadletterqueue.topic.name=dlq.{name}"
                + " --set share.retry.backoff.ms=100"
        );
        var jobs = Enumerable.Range(0, JobCount).Select(number => $"{number % 2}:{number}").ToList();
        using (
            var producer = new ProducerBuilder<string, string>(
                new ProducerConfig { BootstrapServers = live.Broker.Bootstrap, BatchNumMessages = 100 }
            ).Build()
        )
            await Task.WhenAll(
                jobs.Select(
                    (job, number) => producer.ProduceAsync(new Confluent.Kafka.TopicPartition(name, number % 2), new() { Value = job })
                )
            );
        await Logctl.LinesAsync($"produce {name}", "poison\nbusy");
        var habits = new ClientHabits(live.Broker.Bootstrap, name);
        await using var first = habits.StartWorker(libraries[0], ofFirst);
        // A librdkafka worker would finish before a JVM has started, which takes over a minute on a busy machine.
        await Wait.UntilAsync(() => !ofFirst.IsEmpty, timeout: Wait.LongTimeout);
        await using var second = libraries is [_, var other] ? habits.StartWorker(other, ofSecond) : null;

        List<string> expected = [.. jobs, "poison", .. Enumerable.Repeat("busy", 5)];
        await Wait.UntilAsync(() => ofFirst.Count + ofSecond.Count >= expected.Count);
        await Wait.ForAsync(() => Logctl.ColumnsAsync($"consume dlq.{name}", "offset"), letters => letters.Length == 2);
        Assert.Equal(expected.Order(StringComparer.Ordinal), ofFirst.Concat(ofSecond).Order(StringComparer.Ordinal));
        // Two workers get a partition each, and then the faster one decides which partition is drained first.
        if (second is null)
            Assert.True(
                ofFirst.Take(JobCount / 2).DistinctBy(job => job[0]).Count() == 2,
                $"Each hundredth job, as they came: {string.Join(' ', ofFirst.Chunk(100).Select(hundred => hundred[0]))}"
            );
    }

    private Task<CommandResult> UntilAssignedAsync(string group, int memberCount) =>
        Wait.ForAsync(
            () => Logctl.RunAsync($"groups describe {group} --members -o jsonl"),
            members =>
                members.Objects.Count(member =>
                    member.GetProperty("partitions") is { ValueKind: JsonValueKind.Array } own && own.GetArrayLength() > 0
                ) == memberCount,
            timeout: Wait.LongTimeout
        );
}
