using System.Text.RegularExpressions;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Broker.Parts;
using LogCluster.QueueService.Runtime;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;
using static LogCluster.Simulation.Queues.InjectedQueueBugs;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Runs a delayed exchange, and queues whose seed combines TTLs, limits of length and of deliveries, priorities and dead letters. It knows
/// only what AMQP's clients see, and <see cref="FateRules"/> judges that at the end.
/// </summary>
public static class LimitScenario
{
    private const int QueueCount = 3;
    private const string Watched = "watched";
    private const string Archive = "archive";

    public static IEnumerable<string> Bugs => Probes.Keys;

    internal static Dictionary<string, NodeProbe> Probes { get; } =
        new(StringComparer.Ordinal)
        {
            ["expires-early"] = new() { Injected = [new ExpiresEarly()] },
            ["ignores-the-ttl-of-a-message"] = new() { Injected = [new IgnoresOwnTtl()] },
            ["allows-one-return-less"] = new() { Injected = [new OneAttemptLess()] },
            ["drops-one-message-more"] = new() { Injected = [new DropsOneMore()] },
            ["admits-a-batch-beyond-the-limit"] = new() { Injected = [new AmqpFailpoints { CountsBatchAgainstLength = false }] },
            ["ignores-priorities"] = new() { Injected = [new IgnoresPriorities()] },
            ["ends-a-delay-early"] = new() { Injected = [new AmqpFailpoints { WaitsForDueTime = false }] },
            ["redelivers-without-the-flag"] = new() { Injected = [new FlagsNothingInherited()] },
            ["delivers-beyond-the-stored-mark"] = new() { Injected = [new IgnoresMarks()] },
            ["loses-dead-letters-at-a-failover"] = new() { Injected = [new AmqpFailpoints { RepeatsDeadLetters = false }] },
            ["doubles-dead-letters-at-a-failover"] = new() { Injected = [new AmqpFailpoints { RepeatsDeadLettersIdempotently = false }] },
        };

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var weather = (seed % 5) switch
        {
            0 or 2 => AmqpWeather.Calm,
            4 => AmqpWeather.Unflushed,
            _ => AmqpWeather.Rough,
        };
        var clocksJump = seed % 7 == 0;
        List<QueueDeclaration> queues = [.. Enumerable.Range(0, QueueCount).Select(index => Draw(world.Random, $"q{index}"))];
        // A clock that was an hour ahead would keep a delayed message for that hour.
        if (!clocksJump)
            queues.Add(new("later") { IsDelayedExchange = true });
        var histories = queues.ConvertAll(queue => new QueueHistory(queue, weather) { ClocksAgree = !clocksJump });
        var probe = bug is null ? new() : Probes[bug];
        var workload = AmqpApplication.CreateCluster(world, probe, weather, trims: seed % 3 == 0, clocksJump);
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, new Application(workload, histories)));
        var confirmedCount = histories.Sum(history => history.Messages.Count(message => message.ConfirmedMs is not null));
        var readCount = histories.Sum(history => history.Deliveries.Count + history.Archive.Count);
        return new(seed, violation, world.TraceHash, world.EventCount, confirmedCount, readCount, world.TraceLines);
    }

    private static QueueDeclaration Draw(Random random, string name)
    {
        string?[] overflows = [QueueDeclaration.DropHead, QueueDeclaration.RejectPublish, QueueDeclaration.RejectPublishDlx, null, null];
        var (overflow, kind) = (overflows[random.Next(overflows.Length)], random.Next(3));
        return new(name)
        {
            HasDeadLetterExchange = random.Next(5) > 0,
            TtlMs = random.Next(3) == 0 ? Math.Max(0, random.Next(-300, 4_000)) : null,
            Overflow = overflow,
            LengthMax = overflow is null ? null : random.Next(1, 10),
            LimitsBytes = random.Next(3) == 0,
            DeliveryLimit = kind == 0 ? random.Next(3) : null,
            PriorityMax = kind == 1 ? random.Next(1, 4) : 0,
        };
    }

    private sealed class Application(ClusterWorkload workload, List<QueueHistory> histories) : AmqpApplication(workload)
    {
        private bool _isOver;

        protected override async Task WorkAsync()
        {
            histories.ForEach(history => World.Trace($"plan: {history.Queue}"));
            await RepeatAsync(DeclareAsync);
            var watching = WatchAsync();
            var workers = histories
                .Where(history => !history.Queue.IsDelayedExchange)
                .Select(history => new LimitWorker(Shared, history))
                .ToList();
            var consuming = workers.ConvertAll(worker => worker.Start());
            await Task.WhenAll(workers.Select(worker => worker.Declared));
            await Task.WhenAll([MoveAsync(histories[0].Weather), .. histories.Select(one => new LimitPublisher(Shared, one).Start())]);
            await Task.WhenAll(workers.Select(worker => worker.DrainAsync()));
            for (
                var end = World.Now + ProgressMax;
                World.Now < end && histories.Exists(one => new FateRules(one).HasOpenMessage(WorldMs));

            )
                await Delay(250);
            workers.ForEach(worker => worker.Stop());
            await Task.WhenAll(consuming);
            _isOver = true;
            await watching;
            await ExpectAsync(Cluster.FindProblem);
            if (!await TryAsync(ReadArchiveAsync))
                throw World.Fail("a connection has ended without a fault");
            if (histories.SelectMany(history => FateRules.Violations(history, WorldMs)).FirstOrDefault() is { } violation)
                throw World.Fail(violation);
            await RepeatAsync(DeleteAsync);
        }

        private async Task DeclareAsync(AmqpChannel channel)
        {
            var delayed = histories.Select(history => history.Queue).Where(queue => queue.IsDelayedExchange).ToList();
            foreach (var exchange in delayed)
                await channel.DeclareExchangeAsync(exchange.Name, "x-delayed-message", new(exchange.ListArguments()));
            foreach (var queue in new[] { Watched, Archive })
            {
                await channel.DeclareAsync(queue);
                foreach (var exchange in delayed.Select(one => one.Name).Append(QueueDeclaration.DeadLetterExchange))
                    await channel.BindAsync(queue, exchange);
            }
        }

        private async Task DeleteAsync(AmqpChannel channel)
        {
            foreach (var queue in histories.Select(history => history.Queue).Concat([new(Watched), new(Archive)]))
                await channel.CallAsync(queue.IsDelayedExchange ? "exchange.delete" : "queue.delete", queue.Name);
        }

        private Task WatchAsync() =>
            RepeatAsync(async channel =>
            {
                await channel.ConsumeAsync(Watched);
                while (!_isOver)
                {
                    if (await channel.NextAsync(TimeSpan.FromSeconds(1)) is not { } delivery)
                        continue;
                    var (history, arrival) = Read(delivery);
                    history.Messages[arrival.Number].Arrivals.Add(arrival);
                    channel.Ack(delivery);
                }
            });

        private async Task ReadArchiveAsync(AmqpChannel channel)
        {
            await channel.ConsumeAsync(Archive, noAck: true);
            while (await channel.NextAsync(histories.Exists(LacksArrivals) ? ProgressMax : TimeSpan.FromSeconds(2)) is { } delivery)
            {
                var (history, arrival) = Read(delivery);
                history.Archive.Add(arrival);
            }

            static bool LacksArrivals(QueueHistory history) =>
                history.Archive.Count < history.Messages.Count(message => message.Arrivals.Count > 0);
        }

        private (QueueHistory History, Arrival Arrival) Read(Method delivery)
        {
            World.Trace($"{Name}: {delivery}");
            var (source, number) = LimitPublisher.Parse(delivery);
            var history = histories.Single(one => one.Queue.Name == source);
            var expected = history.Queue.IsDelayedExchange
                ? $@"x-delay=.:{-(long)history.Messages[number].DelayMs}\b"
                : $@"x-death=A:\[F:{{count=l:1,[^{{}}]*queue=S:{source},reason=S:(?<reason>\w+)[^{{}}]*}}\]";
            var match = Regex.Match(delivery["headers"], expected, RegexOptions.None, Regex.InfiniteMatchTimeout);
            if (!match.Success || delivery.Has("expiration"))
                throw World.Fail($"a forwarded message has wrong properties: {delivery}");
            var reason = match.Groups["reason"] is { Success: true } group ? group.Value : null;
            return (history, new(number, WorldMs, reason, delivery.Has("redelivered")));
        }
    }
}
