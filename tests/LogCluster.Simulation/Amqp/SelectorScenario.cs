using LogCluster.Broker.Parts;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Runs JMS consumers under faults and moves. In one queue, selectors must find their messages behind an unmatched backlog, while a
/// browser reads that backlog. In another, competing workers must get each message group in order, and from one worker at a time.
/// </summary>
public static class SelectorScenario
{
    private const int StaleCount = 100;

    private static readonly Dictionary<string, AmqpFailpoints> Failpoints = new(StringComparer.Ordinal)
    {
        ["skips-requeued-matches"] = new() { RescansRequeued = false },
        ["skips-released-groups"] = new() { RewindsForReleasedGroups = false },
        ["forgets-group-owners"] = new() { RestoresGroups = false },
    };

    public static IReadOnlyList<string> Bugs { get; } = [.. Failpoints.Keys];

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var weather = seed % 5 == 0 ? AmqpWeather.Calm : AmqpWeather.Rough;
        var selected = new AmqpLedger(world, "selected") { Weather = weather };
        var grouped = new AmqpLedger(world, "grouped") { Weather = weather, IsOrdered = true };
        var probe = new NodeProbe { Injected = [bug is null ? AmqpFailpoints.None : Failpoints[bug]] };
        var workload = AmqpApplication.CreateCluster(world, probe, weather, trims: seed % 3 == 0, clocksJump: true);
        var violation = SimulationResult.ViolationOf(seed, () =>
            MessageScenario.Run(workload, new Application(workload, selected, grouped, priorityMax: seed % 4 == 0 ? 0 : 9))
        );
        return new(seed, violation, world.TraceHash, world.EventCount, selected.ConfirmedCount, selected.DeliveryCount, world.TraceLines);
    }

    /// <summary>The sections of the message STREAM-NUMBER: its stream is its group, and its number is the property n.</summary>
    private static TypedValue[] SectionsOf(string body, bool hasGroup) =>
        [
            Composite(Descriptor.Properties, [.. new object?[(int)PropertyField.GroupId], hasGroup ? body.Split('-')[0] : null]),
            Described(Descriptor.ApplicationProperties, new Table { ["n"] = NumberOf(body) }),
        ];

    private static int NumberOf(string body) => int.Parse(body.Split('-')[1]);

    private sealed class Application(ClusterWorkload workload, AmqpLedger selected, AmqpLedger grouped, int priorityMax)
        : AmqpApplication(workload)
    {
        protected override async Task WorkAsync()
        {
            await RepeatAsync(DeclareAsync);
            List<Task> publishing =
            [
                .. new[] { selected, grouped, grouped, grouped }.Select(
                    (ledger, id) =>
                        new AmqpPublisher(Shared, [ledger], $"pub{id}")
                        {
                            UsesAmqp10 = true,
                            Address = $"/queues/{ledger.Queue}",
                            SectionsOf = body => SectionsOf(body, ledger == grouped),
                        }.Start()
                ),
            ];
            List<Task> consuming =
            [
                .. Enumerable.Range(0, 3).Select(id => new Amqp10Worker(Shared, grouped, $"member{id}").Start()),
                .. Enumerable
                    .Range(0, 3)
                    .Select(id =>
                        new Amqp10Worker(Shared, selected, $"selector{id}")
                        {
                            Selector = ($"n % 2 = {id % 2}", body =>
                                body.StartsWith("pub", StringComparison.Ordinal) && NumberOf(body) % 2 == id % 2
                            ),
                        }.Start()
                    ),
                BrowseAsync(),
            ];
            await MoveAsync(selected.Weather);
            await Task.WhenAll(publishing);
            foreach (var ledger in new[] { selected, grouped })
            {
                await ExpectAsync(() => ledger.Outstanding is { } body ? $"the confirmed message {body} of {ledger.Queue} is lost" : null);
                ledger.IsClosed = true;
            }

            await Task.WhenAll(consuming);
            await RepeatAsync(channel => channel.CallAsync("queue.delete", selected.Queue));
            await RepeatAsync(channel => channel.CallAsync("queue.delete", grouped.Queue));
        }

        private async Task DeclareAsync(AmqpChannel channel)
        {
            await channel.DeclareAsync(grouped.Queue, new() { ["x-max-priority"] = priorityMax });
            await channel.DeclareAsync(selected.Queue, new() { ["x-max-priority"] = priorityMax });
            var stream = $"stale{WorldMs}";
            await Task.WhenAll(
                Enumerable.Range(0, StaleCount).Select(number => channel.PublishAsync("", selected.Queue, $"{stream}-{number}"))
            );
        }

        private async Task BrowseAsync()
        {
            for (; !selected.IsClosed; await Delay(Random.Next(8_000)))
                await TryAmqp10Async(BrowseOnceAsync);
        }

        private async Task BrowseOnceAsync(Amqp10Client client)
        {
            var link = await client.AttachAsync(JmsSource($"/queues/{selected.Queue}", "n IS NULL", copies: true));
            for (var count = -1; count < link.Deliveries.Count; await Delay(Random.Next(500)))
            {
                count = link.Deliveries.Count;
                await link.FlowAsync(Random.Next(1, 40), drains: true);
            }

            var seenCount = link.Deliveries.DistinctBy(delivery => delivery.Body).Count();
            if (seenCount < StaleCount || seenCount < link.Deliveries.Count)
                throw World.Fail(
                    $"a browser got {link.Deliveries.Count} copies of {seenCount} messages, although {StaleCount} are waiting"
                );
        }
    }
}
