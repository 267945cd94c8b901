using System.Text;
using LogCluster.Admin.DeadLetters;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class QueuesTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    public Task A_rejected_record_is_found_and_sent_back_once() =>
        QueueScenarios.A_rejected_record_is_found_and_sent_back_once(Logctl, live.NewName("queue"));

    [Theory]
    [InlineData("__connect.errors.topic=T __connect.errors.exception.class.name=E", null, "E")]
    [InlineData(
        "kafka_dlt-original-topic=T kafka_dlt-original-topic=T-retry retry_topic-attempts=\0\0\0\u0003 kafka_dlt-exception-fqcn=E",
        3,
        "E"
    )]
    [InlineData("original-destination=kafka://topic/T attempts=3 exception-type=E", 3, "E")]
    [InlineData("original-destination=kafka://topic/T.retry.5m wolverine-kafka-retry-source=T exception-type=E", null, "E")]
    [InlineData("x-source-topic=T x-failed-attempts=3 x-failure-reason=E", 3, "E")]
    [InlineData("dlq.source.topic=T dlq.failure.count=3 dlq.error.type=E retry.due.timestamp.ms=1", 3, "E")]
    [InlineData("OriginalTopic=T HandledCount=3 RejectionReason=E", 3, "E")]
    [InlineData("delayed-retry-topic=T delayed-retry-count=3 delayed-retry-reason=E", 3, "E")]
    [InlineData("x-original-channel=T x-redelivered-count=3", 3, null)]
    public void The_headers_of_frameworks_are_understood_and_removed(string headers, int? attempts, string? reason)
    {
        var pairs = $"{headers} own=1"
            .Split(' ')
            .Select(header => header.Split('='))
            .Select(pair => KeyValuePair.Create(pair[0], (byte[]?)Encoding.UTF8.GetBytes(pair[1])));
        var letter = DeadLetter.Of(new(new("dead", 0), 0, 0, 0, default, null, null, [.. pairs]));
        Assert.Equal(
            ("T", attempts, reason, "own"),
            (letter.Topic, (int?)letter.Attempts, letter.Reason, Assert.Single(letter.OwnHeaders).Key)
        );
    }

    [Fact]
    public async Task A_queue_is_shown_by_state_and_health_names_its_missing_topic()
    {
        using var directory = new TemporaryDirectory();
        await Logctl.LinesAsync(
            $"topics apply {directory.Write("t.json", """[{"name":"s"},{"group":"s","config":{"share.retry.backoff.ms":600000}}]""")}"
        );
        await Logctl.LinesAsync("produce s", "1\n2\n3\n4\n5\n6");
        (await Logctl.RunAsync("consume s --share-group s -n 2 --ack release")).Failed(0, "cost each of the 2 records a delivery attempt");
        await Logctl.LinesAsync("consume s --share-group s -n 1 --ack reject");
        await Logctl.UntilAsync("3 0 2 1", "groups describe s", "available", "acquired", "waiting", "dead");
        await Logctl.LinesAsync("config alter group/s --set errors.deadletterqueue.topic.name=dlq.s");
        Assert.Equal(["4", "5", "6"], await Logctl.LinesAsync("consume s --share-group s --ack reject"));
        await Wait.ForAsync(
            () => Logctl.RunAsync("health"),
            health => health.Output.Contains("dlq.s does not exist", StringComparison.Ordinal)
        );
        Assert.Contains(
            "group/s --unset share.retry.backoff.ms",
            (await Logctl.RunAsync("migrate check")).EndedWith(1).Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_rejected_job_is_reported_and_redriven_without_any_setting()
    {
        var name = await live.NewTopicAsync();
        var dead = $"dlq.{name}.plain.auto";
        await Logctl.LinesAsync($"produce {name}", "poison");
        await Logctl.LinesAsync($"consume {name} --share-group plain -n 1 --ack reject");
        await Wait.ForAsync(
            () => Logctl.RunAsync("health"),
            health => health.Output.Contains($"logctl deadletters redrive {dead}", StringComparison.Ordinal)
        );
        await Logctl.LinesAsync($"deadletters redrive {dead} --execute");
        Assert.Equal(["poison"], await Logctl.LinesAsync($"consume {name} --share-group plain -n 1 --follow"));
        Assert.DoesNotContain(dead, (await Logctl.RunAsync("health")).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_redrive_that_is_killed_goes_on_without_doubles()
    {
        var (origin, dead) = (await live.NewTopicAsync(3), await live.NewTopicAsync());
        var values = Enumerable.Range(100_000, 50_000).Select(number => $"{number}").ToList();
        await Logctl.LinesAsync($"produce {dead} --header x-source-topic={origin}", string.Join('\n', values));
        using (var first = Logctl.Start($"deadletters redrive {dead} --execute"))
        {
            await Logctl.LinesAsync($"consume {origin} --partition 0 --follow --count 1");
            first.Kill();
        }

        await Logctl.LinesAsync($"deadletters redrive {dead} --execute");
        Assert.Equal(values, (await Logctl.LinesAsync($"consume {origin}")).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_dead_letter_that_compression_makes_too_large_goes_back_uncompressed()
    {
        // The batch, its record and the position in the header, with too little room for the frame of a codec.
        const int FixedBytes = 78;
        var (origin, dead) = (await live.NewTopicAsync(), await live.NewTopicAsync());
        var limitBytes = FixedBytes + "x-redrive-of".Length + dead.Length;
        await Logctl.LinesAsync($"config alter topic/{origin} --set max.message.bytes={limitBytes}");
        await Logctl.LinesAsync($"produce {dead} --header x-source-topic={origin}", "a");
        await Logctl.LinesAsync($"deadletters redrive {dead} --execute");
        Assert.Equal(["a"], await Logctl.LinesAsync($"consume {origin}"));
    }

    [Fact]
    public async Task A_large_or_keyless_dead_letter_stays_and_stops_no_others()
    {
        var (origin, dead) = (await live.NewTopicAsync(), await live.NewTopicAsync());
        await Logctl.LinesAsync($"config alter topic/{origin} --set max.message.bytes=400 --set cleanup.policy=compact");
        var produce = $"produce {dead} --key k --header x-source-topic={origin}";
        await Logctl.LinesAsync($"{produce} --header x-dead-letter-keyless=true", "keyless");
        await Logctl.LinesAsync(produce, $"a\n{string.Concat(Enumerable.Repeat(new Random(1).GetHexString(100_000), 6))}\nbb");
        for (var attempt = 0; attempt < 2; attempt++)
            (await Logctl.RunAsync($"deadletters redrive {dead} --execute")).Failed(1, "refused 2 dead letters");
        Assert.Equal(["a", "bb"], await Logctl.LinesAsync($"consume {origin}"));
        // Only zstd gets it below this limit.
        await Logctl.LinesAsync($"config alter topic/{origin} --set max.message.bytes=150000 --unset cleanup.policy");
        await Logctl.LinesAsync($"deadletters redrive {dead} --origin {origin} --execute");
        Assert.Equal([1, 2, 7, 600_000], (await Logctl.LinesAsync($"consume {origin}")).Select(line => line.Length));
    }

    [Fact]
    public async Task A_redrive_finds_the_records_that_arrived_unnoted_and_ignores_forged_ones()
    {
        var (origin, dead) = (await live.NewTopicAsync(), await live.NewTopicAsync());
        await Logctl.LinesAsync($"produce {dead} --header x-source-topic={origin}", "first");
        await Logctl.LinesAsync($"consume {dead} --group {dead}");
        // No client may write there, so each redrive fails in the middle of its chunk.
        await Logctl.LinesAsync($"produce {dead} --header x-source-topic=__consumer_offsets", "second");
        for (var attempt = 0; attempt < 2; attempt++)
            (await Logctl.RunAsync($"deadletters redrive {dead} --execute")).Failed(1, "INVALID_TOPIC");
        Assert.Equal(
            1,
            Assert.Single(await Logctl.ColumnsAsync($"offsets describe redrive.{dead}", "metadata")).Split("SendingSinceMs").Length - 1
        );
        Assert.Equal(["first"], await Logctl.LinesAsync($"consume {origin}"));
        await Logctl.LinesAsync($"produce {origin} --header x-redrive-of={dead}:0:1", "forged");
        await Logctl.LinesAsync($"produce {origin} --header forged=yes --header x-redrive-of={dead}:0:1", "second");
        await Logctl.LinesAsync($"deadletters redrive {dead} --target {origin} --execute");
        Assert.Equal(["first", "forged", "second", "second"], await Logctl.LinesAsync($"consume {origin}"));
    }

    [Fact]
    public async Task Produce_reads_the_lines_that_consume_writes()
    {
        var (source, copy) = (await live.NewTopicAsync(), await live.NewTopicAsync());
        await Logctl.LinesAsync(
            $"produce {source} --format jsonl",
            """{"key":{"base64":"AP8="},"value":null,"headers":[["a",null],["a",""]],"timestamp":5}"""
        );
        var printed = Assert.Single(await Logctl.LinesAsync($"consume {source} -o jsonl"));
        (await Logctl.RunAsync($"produce {copy} --format jsonl", $"{printed}\n\n \r\nplain")).Failed(1, "Line 4 is not a record");
        Assert.Equal(
            ["""5 {"base64":"AP8="} [["a",null],["a",""]]"""],
            await Logctl.ColumnsAsync($"consume {copy}", "timestamp", "key", "headers")
        );
    }

    [Fact]
    public async Task A_pointer_is_followed_only_into_its_own_topic_and_epoch()
    {
        await Logctl.LinesAsync("topics create p");
        await Logctl.LinesAsync("topics create dlq.p --config errors.deadletterqueue.group.enable=true");
        await Logctl.LinesAsync("config alter group/p --set errors.deadletterqueue.topic.name=dlq.p");
        await Logctl.LinesAsync($"produce p --timestamp {DateTimeOffset.UtcNow.AddMinutes(10).ToUnixTimeMilliseconds()}", "ahead");
        await Logctl.LinesAsync("consume p --share-group p -n 1 --ack reject");
        await Logctl.UntilAsync("ahead", "deadletters show dlq.p", "value");
        var headers = $"topic=p partition=0 offset=0 topic.id={await IdOfOriginAsync()} leader.epoch=9".Split(' ');
        await Logctl.LinesAsync($"produce dlq.p {string.Join(' ', headers.Select(one => $"--header __dlq.errors.{one}"))}", "truncated");
        Assert.Equal(["truncated"], await Logctl.ColumnsAsync("deadletters show dlq.p --from 1", "value"));
        await Logctl.LinesAsync("topics delete p --execute");
        await Logctl.LinesAsync("topics create p");
        await Logctl.LinesAsync("produce p", "unrelated");
        (await Logctl.RunAsync("deadletters redrive dlq.p --execute")).Failed(1, "no longer has");
        Assert.Equal(["unrelated", "truncated"], await Logctl.LinesAsync("consume p"));

        async Task<string> IdOfOriginAsync() =>
            Assert.Single(await Logctl.ColumnsAsync("consume dlq.p", "headers")).Split("topic.id")[1].Split('"')[2];
    }
}
