using System.Text;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Exchanges;

/// <summary>The exchange "x" with the targets "a" and "b" on one node, through the wire.</summary>
[Trait("Category", "Slow")]
public sealed class ExchangeTests : IDisposable
{
    private MessageBroker _node = new();

    [Theory]
    [InlineData("fanout", "a,b", "", "", "a b")]
    [InlineData("direct", "a:k,b:other", "k", "", "a")]
    [InlineData("direct", "a:k,b:other", "k", "x-routing-key=other", "b")]
    [InlineData("direct", "a:k", "none", "", "rest")]
    [InlineData("topic", "a:o.*.paid,a:#.paid,b:o.*", "o.eu.paid", "", "a")]
    [InlineData("topic", "a:o.#,b:o.*", "o", "", "a")]
    [InlineData("headers", "a:p=1&q=2,b:p=1&q=3", "", "p=1 q=2 r=0", "a")]
    [InlineData("headers", "a:x-match=any&p=1&q=3,b:x-match=all&p=1&q=3", "", "p=1 q=2", "a")]
    public void A_record_reaches_each_matching_target_once(string type, string bindings, string key, string headers, string targets)
    {
        Create(("exchange.type", type), ("exchange.bindings", bindings), ("exchange.alternate.topic", "rest"));
        _node.Produce("x", Message("v", headers) with { Key = key });
        Assert.Equal(targets, string.Join(' ', Topics.SelectMany(topic => Arrived(topic), (topic, _) => topic)));
    }

    [Theory]
    [InlineData("", 7)]
    [InlineData("x-delay-ms=1500", 1.5)]
    [InlineData("x-delay-ms=1499.01", 1.5)]
    [InlineData("x-delay-level=4", 30)]
    [InlineData("x-delay-ms=1 x-deliver-at=MS", 20)]
    [InlineData("x-deliver-at=ISO", 20)]
    [InlineData("x-delay-ms=20000 x-redrive-of=rest:0:0", 20)]
    [InlineData("x-delay-ms=20000 x-delay-ms=1 x-exchange-origin=x:0:0:a", 20)]
    [InlineData("x-delay-level=4 x-deliver-at=1 __dlq.errors.topic=a", 30)]
    [InlineData("x-delay-ms=20000 x-exchange-origin=x:0:0:a x-delay-ms=1500", 1.5)]
    public void A_message_arrives_at_its_time(string headers, double seconds)
    {
        Create(("exchange.delay.ms", "7000"));
        var due = DateTimeOffset.FromUnixTimeMilliseconds(_node.NowMs).AddSeconds(seconds);
        Put(
            "v",
            headers
                .Replace("MS", $"{due.ToUnixTimeMilliseconds()}", StringComparison.Ordinal)
                .Replace("ISO", $"{due:O}", StringComparison.Ordinal)
        );
        _node.Wait(seconds + 1);
        Assert.InRange(Assert.Single(_node.Read("a")).TimestampMs - due.ToUnixTimeMilliseconds(), 0, 100);
    }

    [Theory]
    [InlineData("x-delay-ms=-1", "x-delay-ms")]
    [InlineData("x-delay-level=19", "x-delay-level")]
    [InlineData("x-deliver-at=tomorrow", "x-deliver-at")]
    [InlineData("x-cron=often x-message-id=1", "x-cron")]
    [InlineData("x-action=undo x-message-id=1", "x-action")]
    [InlineData("x-action=cancel", "x-message-id")]
    [InlineData("x-action=prepare x-message-id=1", "exchange.check.topic")]
    public void A_bad_header_refuses_the_batch(string headers, string named)
    {
        Create();
        var refusal = _node.TryProduce("x", Message("good"), Message("bad", headers));
        Assert.Equal((ErrorCode.InvalidRecord, 1), (refusal.ErrorCode, Assert.Single(refusal.RecordErrors).BatchIndex));
        Assert.Matches($"record 1.*{named}", refusal.ErrorMessage);
        Assert.Empty(Arrived());
    }

    [Theory]
    [InlineData("x", "exchange.bindings", "before", "cycle")]
    [InlineData("x", "exchange.deadletter.topic", "x", "cycle")]
    [InlineData("x", "exchange.bindings", "__consumer_offsets", "ordinary topic")]
    [InlineData("x", "cleanup.policy", "compact", "compacted")]
    [InlineData("a", "exchange.type", "fanout", "new topic")]
    public void A_harmful_setting_is_refused(string topic, string key, string value, string reason)
    {
        Create();
        _node.Create("before", ("exchange.type", "fanout"), ("exchange.bindings", "x"));
        var refusal = _node.TryConfigure(ConfigResource.TopicType, topic, key, value);
        Assert.Equal(ErrorCode.InvalidConfig, refusal.ErrorCode);
        Assert.Contains(reason, refusal.ErrorMessage, StringComparison.Ordinal);
    }

    [Fact]
    public void Records_arrive_unchanged_in_the_partition_of_their_key()
    {
        Create(("exchange.bindings", "wide"));
        _node.Use(connection => connection.CreateTopicAsync("wide", 5));
        var keys = Enumerable.Range(0, 50).Select(number => $"{number}").ToList();
        _node.Produce("x", keys.Select(key => new TextRecord(key, "v", ("h", "1"), ("h", "2"))));
        _node.Wait(1);
        for (var partition = 0; partition < 5; partition++)
        {
            var records = _node.Read("wide", partition);
            Assert.Equal(
                keys.Where(key => Partitioner.ForKey(Encoding.UTF8.GetBytes(key), 5) == partition),
                records.Select(record => record.Key)
            );
            Assert.All(records, record =>
                Assert.Equal([("h", "1"), ("h", "2"), (QueueHeaders.Origin, $"x:0:{record.Key}:wide")], record.Headers)
            );
        }
    }

    [Fact]
    public void An_unroutable_message_waits_for_a_binding()
    {
        Create(("exchange.bindings", ""));
        Put("v");
        Assert.Empty(Arrived());
        Set("exchange.bindings", "a");
        Assert.Equal(["v"], Arrived());
    }

    [Fact]
    public void A_pending_message_is_cancelled_or_replaced()
    {
        Create(("exchange.delay.ms", "60000"), ("exchange.id.header", "id"));
        foreach (var id in "123")
            Put($"first {id}", $"id={id}");
        _node.Restart();
        Put("", "id=1 x-action=cancel");
        Put("second 2", "id=2 x-action=replace");
        _node.Wait(60);
        Assert.Equal(["first 3", "second 2"], Arrived());
    }

    [Fact]
    public void A_schedule_repeats_until_it_is_cancelled()
    {
        Create(("exchange.bindings", "y"));
        _node.Create("y", ("exchange.type", "fanout"), ("exchange.bindings", "a"), ("exchange.deduplication.window.ms", "60000"));
        _node.Produce("x", new TextRecord("", "tick", (QueueHeaders.Cron, "*/10 * * * * *"), (QueueHeaders.MessageId, "1")));
        _node.Wait(30);
        Put("", "x-message-id=1 x-action=cancel");
        _node.Wait(30);
        Assert.Equal([0, 0, 0], _node.Read("a").Select(record => record.TimestampMs / 1_000 % 10));
    }

    [Fact]
    public void A_duplicate_is_dropped_within_the_window_but_a_retry_is_not()
    {
        Create(("exchange.deduplication.window.ms", "60000"));
        Put("first", "x-message-id=1");
        _node.Restart();
        Put("duplicate", "x-message-id=1");
        Put("retry", "x-message-id=1 x-attempt=2");
        Put("duplicate", "x-message-id=1 x-attempt=2");
        Put("redrive", "x-message-id=1 x-redrive-of=rest:0:0");
        _node.Wait(60);
        Put("later", "x-message-id=1");
        Assert.Equal(["first", "retry", "redrive", "later"], Arrived());
    }

    [Fact]
    public void A_half_message_is_decided_or_checked_until_it_is_dead()
    {
        Create(
            ("exchange.check.topic", "b"),
            ("exchange.check.interval.ms", "10000"),
            ("exchange.check.attempts", "2"),
            ("exchange.deadletter.topic", "rest")
        );
        foreach (var id in "123")
            Put($"{id}", $"x-message-id={id} x-action=prepare");
        Put("", "x-message-id=1 x-action=rollback");
        _node.Wait(10);
        Assert.Empty(Arrived());
        foreach (var id in "122")
            Put("", $"x-message-id={id} x-action=commit");
        _node.Wait(60);
        Assert.Equal(["2"], Arrived());
        Assert.Equal(["2#1", "3#1", "3#2"], _node.Read("b").Select(check => $"{check.Value}#{check[QueueHeaders.CheckAttempt]}"));
        Assert.Equal(["3"], Arrived("rest"));
    }

    [Fact]
    public void Only_committed_records_of_transactions_arrive()
    {
        Create();
        var (endFirst, endSecond) = (_node.Begin("x", "aborted"), _node.Begin("x", "committed"));
        Assert.Empty(Arrived());
        endSecond(true);
        endFirst(false);
        Assert.Equal(["committed"], Arrived());
    }

    [Fact]
    public void A_missing_or_refusing_target_holds_up_only_its_own_records()
    {
        Create(("exchange.bindings", "a,late,keyed"));
        _node.Create("keyed", ("cleanup.policy", "compact"));
        _node.Produce("x", new TextRecord("", "without key"), new TextRecord("k", "with key"));
        Assert.Equal((2, 0), (Arrived().Count, Arrived("keyed").Count));
        _node.Create("late");
        Assert.Equal(2, Arrived("late").Count);
        Set("exchange.deadletter.topic", "rest");
        Assert.Equal(["with key"], Arrived("keyed"));
        Assert.Equal("keyed", Assert.Single(_node.Read("rest"))[QueueHeaders.DeadTopic]);
    }

    [Fact]
    public void Naming_a_target_needs_the_right_to_write_to_it()
    {
        StartWith(AclRequests.Open);
        Create();
        _node.Broker.Run(connection => connection.AddAclsAsync(AclRequests.Deny(AclOperation.Write, Resource.Topic("b"))));
        foreach (var key in new[] { "exchange.bindings", "exchange.alternate.topic", "exchange.deadletter.topic", "exchange.check.topic" })
        {
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, _node.TryConfigure(ConfigResource.TopicType, "x", key, "b").ErrorCode);
            var creation = Support.Requests.CreateTopic("y", 1, ("exchange.type", "fanout"), (key, "b"));
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, _node.Call(creation, version: 7).Topics[0].ErrorCode);
        }
    }

    [Fact]
    public void Retention_keeps_only_the_message_for_next_year()
    {
        StartWith(("log.retention.check.interval.ms", "5000"));
        Create(("retention.ms", "1000"), ("segment.bytes", "1048576"));
        Put("next year", $"x-delay-ms={TimeSpan.FromDays(365).TotalMilliseconds}");
        for (var i = 0; i < 10; i++)
            Put(new string('x', 500_000));
        _node.Wait(1);
        var end = _node.OffsetOf("x", -1);
        Assert.Equal(ErrorCode.PolicyViolation, _node.Trim("x", end));
        _node.Wait(60);
        Assert.InRange(_node.OffsetOf("x", -2), end, long.MaxValue);
        _node.Restart();
        _node.Broker.SkipTime(TimeSpan.FromDays(365));
        Assert.Equal("next year", Arrived()[^1]);
    }

    [Fact]
    public void A_time_holds_although_the_clock_was_ahead_at_the_append()
    {
        Create();
        var (end, dueMs) = (_node.Begin("x", "holds up the partition"), _node.NowMs + 5_000);
        _node.Broker.Machine.ClockSkew = TimeSpan.FromSeconds(30);
        Put("v", $"x-deliver-at={dueMs}");
        _node.Broker.Machine.ClockSkew = TimeSpan.Zero;
        end(false);
        Assert.Empty(Arrived());
        _node.Wait(5);
        Assert.Equal(["v"], Arrived());
    }

    [Fact]
    public void A_backlog_larger_than_every_buffer_survives_restarts()
    {
        Create(("exchange.deduplication.window.ms", "3600000"));
        var (numbers, firstMs) = (Enumerable.Range(0, 100_000), _node.NowMs + 300_000);
        long DueMs(int number) => firstMs + (number * 7 % 20 * 1_000);
        var sent = numbers
            .Concat(numbers.Where(number => number % 97 == 0))
            .Select(number => Message($"{number, 400}", $"x-message-id={number} x-deliver-at={DueMs(number)}"));
        var cancelled = numbers.Where(number => number % 101 == 0);
        foreach (var batch in sent.Concat(cancelled.Select(number => Message("", $"x-message-id={number} x-action=cancel"))).Chunk(1_000))
            _node.Produce("x", batch);
        _node.Restart();
        _node.Wait((firstMs + 5_002 - _node.NowMs) / 1_000.0);
        _node.Restart();
        _node.Wait(30);
        Assert.Equal(numbers.Except(cancelled).OrderBy(DueMs).Select(number => $"{number, 400}"), Arrived());
    }

    [Fact]
    public void A_cancellation_of_more_than_a_turn_removes_all()
    {
        Create(("exchange.delay.ms", "10000"));
        for (var i = 0; i < 5; i++)
            Put(new string('x', 400_000), "x-message-id=1");
        Put("kept", "x-message-id=1 x-action=replace");
        _node.Wait(10);
        Assert.Equal(["kept"], Arrived());
    }

    [Fact]
    public void A_timer_is_reset_many_times()
    {
        Create(("exchange.delay.ms", "10000"));
        foreach (var numbers in Enumerable.Range(1, 50_000).Chunk(5_000))
            _node.Produce("x", numbers.Select(number => Message($"{number}", "x-message-id=1 x-action=replace")));
        _node.Restart();
        _node.Wait(10);
        Assert.Equal(["50000"], Arrived());
    }

    [Fact]
    public void The_largest_accepted_record_passes_two_exchanges()
    {
        Create(("exchange.bindings", "y"));
        _node.Create("y", ("exchange.type", "fanout"), ("exchange.deadletter.topic", "rest"));
        var size = Enumerable
            .Range(0, 100)
            .Select(step => 1_048_500 - (step * 50))
            .First(size => _node.TryProduce("x", Message(new string('x', size))).ErrorCode == ErrorCode.None);
        Assert.Equal(size, Assert.Single(Arrived("rest")).Length);
    }

    [Fact]
    public void An_idle_exchange_stops_copying_its_messages_and_frees_cancelled_ones()
    {
        StartWith(("log.initial.task.delay.ms", "0"), ("log.retention.check.interval.ms", "1000"));
        Create(("retention.ms", "2000"), ("exchange.delay.ms", "3600000"));
        Put(new string('x', 500_000), "x-message-id=1");
        _node.Wait(15);
        var end = _node.OffsetOf("x", -1);
        _node.Wait(20);
        Assert.Equal(end, _node.OffsetOf("x", -1));
        Put("", "x-message-id=1 x-action=cancel");
        _node.Wait(20);
        Assert.InRange(_node.OffsetOf("x", -2), end, long.MaxValue);
    }

    [Fact]
    public void An_action_counts_wherever_it_stands_among_copied_headers()
    {
        Create(("exchange.check.topic", "b"));
        Put("v", "x-message-id=2 x-action=prepare x-exchange-origin=x:0:0:a");
        Put("", "x-message-id=2 x-action=rollback");
        Assert.Empty(Arrived());
    }

    [Fact]
    public void A_retry_of_one_tick_revives_no_schedule()
    {
        Create();
        Put("tick", "x-message-id=1 x-cron=@every_second");
        _node.Wait(2);
        Put("", "x-message-id=1 x-action=cancel");
        var count = Arrived().Count;
        _node.Produce("x", _node.Read("a")[0]);
        _node.Wait(5);
        Assert.Equal(count + 1, Arrived().Count);
    }

    [Fact]
    public void A_record_that_is_too_large_for_the_next_exchange_takes_no_others_with_it()
    {
        Create(("exchange.bindings", "y"), ("exchange.deadletter.topic", "rest"));
        _node.Create("y", ("exchange.type", "fanout"), ("exchange.bindings", "a"), ("max.message.bytes", "20000"));
        _node.Produce("x", Message("small"), Message(new string('x', 18_500)));
        Assert.Equal(["small"], Arrived());
        Assert.Single(Arrived("rest"));
    }

    [Fact]
    public void A_source_gives_the_committed_records_of_its_range_and_no_instructions()
    {
        _node.Create("source");
        _node.Produce("source", Message("before"), Message("deleted"), Message("first", "x-delay-ms=60000 x-action=cancel"));
        _node.Begin("source", "aborted")(false);
        _node.Wait(1);
        _node.Produce("source", Message("last"), Message("after"));
        Assert.Equal(ErrorCode.None, _node.Trim("source", 2));
        Create(("exchange.source", "source:1-6"));
        Assert.Equal(["first", "last"], Arrived());
        _node.Restart();
        Assert.Equal(
            ["source:0:2:a cancel", "source:0:5:a "],
            _node.Read("a").Select(copy => $"{copy[QueueHeaders.Origin]} {copy[QueueHeaders.Action]}")
        );
        Assert.Equal(ErrorCode.InvalidConfig, _node.TryConfigure(ConfigResource.TopicType, "x", "exchange.source", "source:0-7").ErrorCode);
    }

    [Fact]
    public void A_source_that_loses_its_tail_gives_the_new_records_at_those_offsets()
    {
        _node.Create("source", ("flush.policy", "async"));
        _node.Produce("source", Message("kept"));
        var loseTail = _node.MarkTail("source");
        _node.Produce("source", Message("lost"));
        Create(("exchange.source", "source:0-3"));
        Assert.Equal(["kept", "lost"], Arrived());
        _node.Restart(whileDown: loseTail);
        _node.Produce("source", Message("new"), Message("last"));
        Assert.Equal(["kept", "lost", "new", "last"], Arrived());
    }

    [Fact]
    public void A_retry_with_copied_headers_is_no_half_message()
    {
        Create(("exchange.check.topic", "b"));
        Put("v", "x-message-id=1 x-action=prepare");
        Put("", "x-message-id=1 x-action=commit x-redrive-of=rest:0:0");
        Assert.Equal(["v"], Arrived());
        _node.Produce("x", _node.Read("a"));
        Assert.Equal(["v", "v"], Arrived());
    }

    public void Dispose() => _node.Dispose();

    private static string[] Topics => ["a", "b", "rest"];

    /// <param name="headers">NAME=VALUE, with spaces between them.</param>
    private static TextRecord Message(string value, string headers = "") =>
        new(
            "",
            value,
            [
                .. headers
                    .Split(' ', StringSplitOptions.RemoveEmptyEntries)
                    .Select(header => header.Split('='))
                    .Select(pair => (pair[0], pair[1])),
            ]
        );

    private void StartWith(params (string Key, string Value)[] config)
    {
        _node.Dispose();
        _node = new(config);
    }

    private void Create(params (string Key, string? Value)[] settings)
    {
        foreach (var topic in Topics)
            _node.Create(topic);
        _node.Create(
            "x",
            [
                .. settings.UnionBy(
                    [("exchange.type", "fanout"), ("exchange.bindings", "a")],
                    setting => setting.Item1,
                    StringComparer.Ordinal
                ),
            ]
        );
    }

    private void Set(string key, string value) => _node.Configure(ConfigResource.TopicType, "x", (key, value));

    private void Put(string value, string headers = "") => _node.Produce("x", Message(value, headers));

    /// <summary>The values after one more second.</summary>
    private List<string> Arrived(string topic = "a")
    {
        _node.Wait(1);
        return _node.Read(topic).ConvertAll(record => record.Value);
    }
}
