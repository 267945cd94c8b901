using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Amqp;

/// <summary>
/// Runs AMQP 1.0 transactions under faults and moves. A customer only sends, auditors only acknowledge, and tellers do both. The
/// <see cref="BankLedger"/> checks them.
/// </summary>
public static class BankScenario
{
    private const string DelayedExchange = "later";

    private static readonly Dictionary<string, AmqpFailpoints> Failpoints = new(StringComparer.Ordinal)
    {
        ["sends-before-the-commit"] = new() { ProducesTransactionally = false },
        ["commits-despite-a-conflict"] = new() { FailsConflictingCommits = false },
        ["forgets-prepared-messages"] = new() { InheritsPrepared = false },
        ["acknowledges-on-abort"] = new() { RequeuesAborted = false },
    };

    public static IReadOnlyList<string> Bugs { get; } = [.. Failpoints.Keys];

    /// <param name="bug">A name from <see cref="Bugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var ledger = new BankLedger();
        Application application = null!;
        var failpoints = (bug is null ? AmqpFailpoints.None : Failpoints[bug]) with { BeforeCommitPhase = _ => application.StallAsync() };

        // In the unflushed seeds, only the queues' own flush policy protects against power failures.
        var weather = seed % 2 == 0 ? AmqpWeather.Unflushed : AmqpWeather.Rough;
        var workload = AmqpApplication.CreateCluster(
            world,
            new() { Injected = [failpoints] },
            weather,
            trims: seed % 3 == 0,
            clocksJump: false
        );
        application = new(workload, ledger, weather);
        var violation = SimulationResult.ViolationOf(seed, () => MessageScenario.Run(workload, application));
        var committedCount = ledger.Transfers.Count(transfer => transfer.IsCommitted == true);
        return new(seed, violation, world.TraceHash, world.EventCount, committedCount, ledger.Entries.Count, world.TraceLines);
    }

    private sealed class Application(ClusterWorkload workload, BankLedger ledger, AmqpWeather weather) : AmqpApplication(workload)
    {
        private static readonly string[] Queues = [BankLedger.Orders, .. BankLedger.Books];

        /// <summary>Delays some commit phases. A commit takes milliseconds, so few faults would otherwise interrupt one.</summary>
        public Task StallAsync() => Shared.IsEnding || Random.Next(3) > 0 ? Task.CompletedTask : Delay(Random.Next(8_000));

        protected override async Task WorkAsync()
        {
            var arguments = Random.Next(2) == 0 ? new Table { ["x-max-priority"] = 3 } : null;
            await RepeatAsync(async channel =>
            {
                foreach (var queue in Queues)
                    await channel.DeclareAsync(queue, arguments);
                await channel.DeclareExchangeAsync(DelayedExchange, "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
                await channel.BindAsync(BankLedger.Books[^1], DelayedExchange);
            });
            var customer = new Client(Shared, ledger, "customer", source: null).Start();
            var workers = Queues
                .Concat([BankLedger.Orders, BankLedger.Orders])
                .Select((queue, id) => new Client(Shared, ledger, $"{queue}{id}", queue).Start())
                .ToList();
            await MoveAsync(weather);
            await customer;

            // The pause lets abandoned transactions time out, and duplicates arrive.
            await Delay((int)ProgressMax.TotalMilliseconds);
            await ExpectAsync(ledger.FindViolation);
            ledger.IsClosed = true;
            await Task.WhenAll(workers);
            await RepeatAsync(channel => channel.CallAsync("exchange.delete", DelayedExchange));
            foreach (var queue in Queues)
                await RepeatAsync(channel => channel.CallAsync("queue.delete", queue));
        }
    }

    /// <param name="source">The queue that it receives from; null for the customer.</param>
    private sealed class Client(ClusterWorkload workload, BankLedger ledger, string name, string? source) : AmqpActor(workload, name)
    {
        private int _count;

        private bool IsDone => source is null ? Shared.IsEnding : ledger.IsClosed;

        protected override async Task RunAsync()
        {
            while (!IsDone)
                await TryAmqp10Async(WorkAsync);
        }

        private static TypedValue To(string address) => Amqp10Client.Composite(Descriptor.Properties, null, null, address);

        private async Task WorkAsync(Amqp10Client client)
        {
            var (coordinator, sender) = (
                await client.AttachAsync(Amqp10Client.Composite(Descriptor.Coordinator)),
                await client.SenderAsync(null)
            );
            var receiver = source is null ? null : await client.ReceiverAsync($"/queues/{source}", credit: 3);
            while (!IsDone)
            {
                var (open, record) = (await Amqp10Transaction.DeclareAsync(coordinator), new BankTransaction($"{Name}-{_count++}"));
                (
                    source is null ? ledger.Placements
                    : source == BankLedger.Orders ? ledger.Transfers
                    : ledger.Audits
                ).Add(record);
                await (receiver is null ? PlaceAsync(open, record, sender) : ReceiveAsync(open, record, receiver, sender));
                if (Random.Next(30) == 0)
                    return;
                var commits = Random.Next(8) > 0;
                record.IsCommitted = commits ? null : false;
                var failure = await open.DischargeAsync(fails: !commits);
                record.IsCommitted = commits && failure is null;
                World.Trace($"{record.EntryOf(string.Join(' ', record.Items))}: committed {record.IsCommitted} {failure}");
            }
        }

        private async Task PlaceAsync(Amqp10Transaction open, BankTransaction record, Amqp10Link sender)
        {
            await Delay(Random.Next(1_000));
            for (var left = Random.Next(1, 4); left > 0; left--)
            {
                record.Items.Add(record.EntryOf($"{left}"));
                await open.SendAsync(sender, record.Items[^1], To($"/queues/{BankLedger.Orders}"));
            }
        }

        private async Task ReceiveAsync(Amqp10Transaction open, BankTransaction record, Amqp10Link receiver, Amqp10Link sender)
        {
            await receiver.UntilAsync(() => receiver.Deliveries.Count > 0, TimeSpan.FromSeconds(3));
            for (var left = Random.Next(1, 4); left > 0 && receiver.Deliveries.TryDequeue(out var delivery); left--)
            {
                open.Settle(receiver, delivery);
                receiver.Grant(1);
                if (source != BankLedger.Orders)
                {
                    ledger.Entries.Add((source!, delivery.Body));
                    record.Items.Add($"{source} {delivery.Body}");
                    continue;
                }

                record.Items.Add(delivery.Body);
                foreach (var book in BankLedger.Books[..^1])
                    await open.SendAsync(sender, record.EntryOf(delivery.Body), To($"/queues/{book}"));
                var delay = Amqp10Client.Described(Descriptor.MessageAnnotations, new Table { ["x-delay"] = Random.Next(1, 2_000) });
                await open.SendAsync(sender, record.EntryOf(delivery.Body), delay, To($"/exchanges/{DelayedExchange}"));
            }
        }
    }
}
