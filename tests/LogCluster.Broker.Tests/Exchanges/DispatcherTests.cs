using System.Text;
using LogCluster.Broker.Tests.ExchangeStore;
using LogCluster.Broker.Tests.Support;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Store;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Exchanges;

/// <summary>Compares a <see cref="Dispatcher"/> and its <see cref="MessageSchedule"/> with a plain list of pending messages.</summary>
[Trait("Category", "Slow")]
public sealed class DispatcherTests
{
    private const int WindowMs = 60;
    private const int CheckIntervalMs = 40;
    private const int CheckAttempts = 2;

    [Fact]
    public void Messages_leave_when_and_where_the_model_says_across_reloads() => Seeds.Pass(random => Run(random, ExchangeRules.Default));

    [Fact]
    public void The_model_notices_ids_that_are_forgotten_early() => Seeds.Catch(random => Run(random, new ForgetsIdsEarly()));

    [Fact]
    public void The_model_notices_cancelled_messages_that_come_back() => Seeds.Catch(random => Run(random, new DropsTombstones()));

    private static void Run(Random random, ExchangeRules rules)
    {
        using var log = new StoreLog();
        var hasDeadLetters = random.Next(2) == 0;
        var model = new Model(hasDeadLetters);
        var outboxes = new ListedOutboxes(hasDeadLetters);
        var (exchange, schedule, dispatcher) = Load(log, rules, outboxes);
        string?[] actions = [null, null, null, "cancel", "replace", "prepare", "prepare", "commit", "rollback"];
        for (var offset = 0; offset < 200; offset++)
        {
            var nowMs = exchange.WallClockMs;
            var record = new Record(
                offset,
                $"id {random.Next(8)}",
                actions[random.Next(actions.Length)],
                random.Next(3) * random.Next(100)
            );
            model.Accept(record, nowMs);
            while (!dispatcher.TryAccept(record.ToMessage(), nowMs))
                Commit();
            log.Time.Advance(TimeSpan.FromMilliseconds(random.Next(15)));
            model.Fire(exchange.WallClockMs);
            while (schedule.NextMs <= exchange.WallClockMs)
                dispatcher.FireDue(exchange.WallClockMs, countMax: 3);
            Commit();
            if (random.Next(20) == 0)
                (exchange, schedule, dispatcher) = Load(log, rules, outboxes);

            Assert.Equal(model.Sent, outboxes.Sent);
            Assert.Equal(model.Pending.Select(one => one.Offset), schedule.All.OfType<Scheduled>().Select(one => one.Message.Offset));
            Assert.Equal(model.Pending.Count(one => !one.IsPrepared), exchange.State.Delayed);
            Assert.Equal(model.Pending.Count(one => one.IsPrepared), exchange.State.Prepared);
            Assert.Equal(model.Pending.Count(one => one is { IsPrepared: true, CheckCount: > 0 }), exchange.State.InDoubt);
            Assert.Equal(model.Pending.Count(one => one is { IsPrepared: true, CheckCount: > CheckAttempts }), exchange.State.Abandoned);
        }

        void Commit() => exchange.Store.Commit(VersionPrefix.Encode(exchange.State), long.MaxValue);
    }

    private static (ExchangeContext, MessageSchedule, Dispatcher) Load(StoreLog log, ExchangeRules rules, IOutboxes outboxes)
    {
        var overrides = TopicConfigs
            .NoOverrides.Add("exchange.type", "fanout")
            .Add("exchange.bindings", "target")
            .Add("exchange.deduplication.window.ms", $"{WindowMs}")
            .Add("exchange.check.topic", "checks")
            .Add("exchange.check.interval.ms", $"{CheckIntervalMs}")
            .Add("exchange.check.attempts", $"{CheckAttempts}");
        var instructions = new InstructionReader("x", ExchangeSettings.Of(new(NodeConfig.Defaults, overrides))!, 1, 1_000);
        var exchange = new ExchangeContext(
            new("x", 0),
            new LogStore(log.Lead(), rules),
            instructions,
            log.Memory,
            new(log.Time) { TrustsAnyTime = true }
        )
        {
            Rules = rules,
        };
        var schedule = new MessageSchedule(exchange.Store, exchange.State);
        return (exchange, schedule, new(exchange, schedule, outboxes));
    }

    private sealed record Record(long Offset, string Id, string? Action, int DelayMs)
    {
        public ExchangeMessage ToMessage()
        {
            var message = new ExchangeMessage { Offset = Offset };
            foreach (var (name, value) in new[] { ("x-message-id", Id), ("x-action", Action), ("x-delay-ms", $"{DelayMs}") })
            {
                if (value is not null)
                    message.Headers.Add(new() { Name = name, Value = Encoding.UTF8.GetBytes(value) });
            }

            return message;
        }
    }

    private sealed record Waiting(long Offset, string Id, long DueMs, long AtMs, bool IsPrepared = false, int CheckCount = 0);

    private sealed class Model(bool hasDeadLetters)
    {
        private readonly List<Waiting> _pending = [];
        private readonly Dictionary<string, long> _seenAtMs = new(StringComparer.Ordinal);

        public List<(long Offset, string Topic)> Sent { get; } = [];

        public List<Waiting> Pending => [.. _pending.OrderBy(one => (one.AtMs, one.Offset))];

        public void Accept(Record record, long nowMs)
        {
            var dueMs = record.DelayMs == 0 ? nowMs : nowMs + record.DelayMs + 1;
            var message = new Waiting(record.Offset, record.Id, dueMs, dueMs);
            var takesAll = record.Action is "cancel" or "replace";
            var named = _pending.FindAll(one => one.Id == record.Id && record.Action is not null && (takesAll || one.IsPrepared));
            _pending.RemoveAll(named.Contains);
            if (record.Action == "replace" || named.Exists(one => !one.IsPrepared))
                _seenAtMs.Remove(record.Id);
            if (record.Action is null or "replace")
                Send(message, nowMs);
            else if (record.Action == "prepare")
                _pending.Add(message with { AtMs = nowMs + CheckIntervalMs, IsPrepared = true });
            else if (record.Action == "commit")
                named.ForEach(one => Send(one with { AtMs = one.DueMs, IsPrepared = false }, nowMs));
        }

        public void Fire(long nowMs)
        {
            foreach (var due in Pending.Where(one => one.AtMs <= nowMs))
            {
                _pending.Remove(due);
                var topic =
                    !due.IsPrepared ? "target"
                    : due.CheckCount < CheckAttempts ? "checks"
                    : hasDeadLetters ? "dead"
                    : null;
                if (topic is not null)
                    Sent.Add((due.Offset, topic));
                if (topic is null or "checks")
                    _pending.Add(
                        due with
                        {
                            AtMs = topic is null ? long.MaxValue : nowMs + CheckIntervalMs,
                            CheckCount = due.CheckCount + 1,
                        }
                    );
            }
        }

        private void Send(Waiting message, long nowMs)
        {
            if (_seenAtMs.TryGetValue(message.Id, out var seenAtMs) && nowMs - seenAtMs < WindowMs)
                return;
            _seenAtMs[message.Id] = nowMs;
            if (message.DueMs > nowMs)
                _pending.Add(message);
            else
                Sent.Add((message.Offset, "target"));
        }
    }

    private sealed class ListedOutboxes(bool hasDeadLetters) : IOutboxes
    {
        public List<(long Offset, string Topic)> Sent { get; } = [];

        public void Add(ExchangeMessage message, params ReadOnlySpan<string> topics)
        {
            foreach (var topic in topics)
                Sent.Add((message.Offset, topic));
        }

        public bool TryDeadLetter(ExchangeMessage message, string topic, string reason)
        {
            if (hasDeadLetters)
                Add(message, "dead");
            return hasDeadLetters;
        }
    }

    private sealed class ForgetsIdsEarly : ExchangeRules
    {
        public override bool IsDuplicate(long ageMs, long windowMs) => ageMs < windowMs - 1;
    }

    private sealed class DropsTombstones : ExchangeRules
    {
        public override bool MayDropTombstones(bool hasOlderRuns) => true;
    }
}
