using LogCluster.AmqpComparison.Wire;
using LogCluster.Broker.Parts;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Checks that a confirmed message leaves a queue without limits only by an acknowledgement. Three clients try to lose messages: a consumer
/// crashes at poison messages, another rejects messages whose dead-letter exchange is missing, and a third deletes its queue with if-empty.
/// </summary>
public static class DefaultsScenario
{
    private const string Jobs = "jobs";
    private const string Orders = "orders";
    private const string Scratch = "scratch";
    private const string Failed = "failed";

    private static readonly Dictionary<string, NodeProbe> Probes = new(StringComparer.Ordinal)
    {
        ["discards-at-the-default-delivery-limit"] = new() { Injected = [new InjectedQueueBugs.DiscardsAtDefaultLimit()] },
        ["drops-unroutable-dead-letters"] = new() { Injected = [new AmqpFailpoints { RetainsUnroutable = false }] },
        ["confirms-under-a-seal"] = new() { Injected = [new AmqpFailpoints { WaitsForSeals = false }] },
    };

    public static IEnumerable<string> Bugs => Probes.Keys;

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var weather = seed % 3 == 1 ? AmqpWeather.Calm : AmqpWeather.Rough;
        var workload = AmqpApplication.CreateCluster(world, bug is null ? new() : Probes[bug], weather, seed % 2 == 0, clocksJump: false);
        var application = new Application(workload, weather);
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, application));
        var (confirmedCount, readCount) = (application.Confirmed.Count, application.Acknowledged.Count);
        return new(seed, violation, world.TraceHash, world.EventCount, confirmedCount, readCount, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload, AmqpWeather weather) : AmqpApplication(workload)
    {
        /// <summary>The second job crashes its consumer. It reaches the default delivery limit after 21 deliveries.</summary>
        private const string Poison = $"{Jobs}1";

        private const int CrashesMin = 25;
        private static readonly TimeSpan Moment = TimeSpan.FromMilliseconds(300);
        private static readonly string[] Queues = [Jobs, $"{Jobs}.DLQ", Orders, Failed, Scratch];

        public SortedSet<string> Confirmed { get; } = new(StringComparer.Ordinal);

        /// <summary>The messages for which a consumer has sent an acknowledgement.</summary>
        public SortedSet<string> Acknowledged { get; } = new(StringComparer.Ordinal);

        private string? Lost => Confirmed.Except(Acknowledged, StringComparer.Ordinal).FirstOrDefault();

        protected override async Task WorkAsync()
        {
            await RepeatAsync(async channel =>
            {
                await channel.DeclareAsync(Jobs, new() { ["x-queue-type"] = "quorum" });
                await channel.DeclareAsync(Orders, new() { ["x-dead-letter-exchange"] = Failed });
            });
            await Task.WhenAll(
                MoveAsync(weather),
                PublishAsync(Jobs, pauseMsMax: 1_000),
                PublishAsync(Orders, pauseMsMax: 1_000),
                PublishAsync(Scratch, pauseMsMax: 600),
                CrashAsync(),
                RepeatAsync(RejectAsync),
                RepeatAsync(DeleteIfEmptyAsync)
            );
            await RepeatAsync(async channel =>
            {
                await channel.DeclareExchangeAsync(Failed, "fanout");
                await channel.BindAsync(await channel.DeclareAsync(Failed), Failed);
            });
            for (var end = World.Now + ProgressMax; Lost is { } lost; await Delay(1_000))
            {
                if (World.Now > end)
                    throw World.Fail($"message {lost} was confirmed, but is neither acknowledged nor in a queue");
                await RepeatAsync(DrainAsync);
            }

            await RepeatAsync(async channel =>
            {
                foreach (var queue in Queues)
                    await channel.CallAsync("queue.delete", queue);
                await channel.CallAsync("exchange.delete", Failed);
            });
        }

        private Task PublishAsync(string queue, int pauseMsMax)
        {
            var count = 0;
            return RepeatAsync(async channel =>
            {
                for (; !Shared.IsEnding; await Delay(Random.Next(pauseMsMax)))
                {
                    var body = $"{queue}{count++}";
                    if (await channel.PublishAsync("", queue, body, mandatory: true) && !channel.Pushes.Any(push => push.HasContent))
                        Confirmed.Add(body);
                    channel.Pushes.Clear();
                }
            });
        }

        private async Task CrashAsync()
        {
            for (var count = 0; count < CrashesMin || !Shared.IsEnding; count++)
            {
                await TryAsync(async channel =>
                {
                    await channel.ConsumeAsync(Jobs, prefetch: 20);
                    while (await channel.NextAsync(Moment) is { } job && job["body"] != Poison)
                    {
                        if (job.HasContent)
                            Acknowledge(channel, job);
                    }
                });
            }
        }

        private async Task RejectAsync(AmqpChannel channel)
        {
            for (; !Shared.IsEnding; await Delay(Random.Next(1_000)))
            {
                if (await channel.GetAsync(Orders) is { } order)
                    channel.Reject(order, requeue: false);
            }
        }

        private async Task DeleteIfEmptyAsync(AmqpChannel channel)
        {
            while (!Shared.IsEnding)
            {
                try
                {
                    await DrainAsync(channel, await channel.DeclareAsync(Scratch));
                    await Delay(Random.Next(300));
                    await channel.CallAsync("queue.delete", Scratch, false, true);
                }
                // A deletion from a lost connection may still take effect.
                catch (AmqpClosedException e) when (e.Code is (int)ReplyCode.PreconditionFailed or (int)ReplyCode.NotFound)
                {
                    channel = await channel.Client.OpenAsync();
                }
            }
        }

        private async Task DrainAsync(AmqpChannel channel)
        {
            foreach (var queue in Queues)
            {
                try
                {
                    await DrainAsync(channel, queue);
                }
                catch (AmqpClosedException e) when (e.Code == (int)ReplyCode.NotFound)
                {
                    channel = await channel.Client.OpenAsync();
                }
            }
        }

        private async Task DrainAsync(AmqpChannel channel, string queue)
        {
            while (await channel.GetAsync(queue) is { } message)
                Acknowledge(channel, message);
        }

        private void Acknowledge(AmqpChannel channel, Method message)
        {
            Acknowledged.Add(message["body"]);
            channel.Ack(message);
        }
    }
}
