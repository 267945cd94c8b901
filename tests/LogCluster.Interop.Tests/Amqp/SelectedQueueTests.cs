using System.Text;
using System.Text.Json.Nodes;
using Amqp;
using Amqp.Framing;
using Amqp.Types;

namespace LogCluster.Interop.Amqp;

/// <summary><c>logctl</c> on queues from which a selector has consumed messages between waiting ones.</summary>
public sealed class SelectedQueueTests(AmqpFixture node) : IClassFixture<AmqpFixture>
{
    /// <summary>More than a queue with priorities reads ahead, and than one step of a move.</summary>
    private const int Count = 3_000;

    private const string Jms = "--config x-queue-type=quorum --config x-auto-created=true";

    private static IEnumerable<int> Odd => Enumerable.Range(0, Count).Where(n => n % 2 == 1);

    [Theory]
    [InlineData("jms", Jms)]
    [InlineData("classic", "--config x-queue-type=classic")]
    [InlineData("ranked", "--config x-max-priority=9")]
    public async Task A_move_takes_exactly_the_unacknowledged_messages(string queue, string options)
    {
        await using var client = await FillAsync(queue, options);
        await Logctl($"queues create {queue}-target").RunAsync();
        await client.TakeAsync(queue, "n % 2 = 0", Count / 2, (link, message) => link.Accept(message));
        await ExpectAsync(queue, Odd);

        await Logctl($"queues move {queue} {queue}-target --execute").RunAsync();

        await ExpectAsync($"{queue}-target", Odd);
        await ExpectAsync(queue, []);
    }

    [Fact]
    public async Task A_skip_reaches_into_the_backlog_and_prefers_the_message_that_has_failed()
    {
        await using var client = await FillAsync("skipped", Jms);
        await client.TakeAsync("skipped", "n % 2 = 0", Count / 2, (link, message) => link.Accept(message));
        await client.TakeAsync("skipped", "n = 2901", 2, (link, message) => link.Modify(message, deliveryFailed: true));
        await Wait.UntilAsync(async () =>
            (await Logctl("queues skip skipped --discard").TryAsync()).Output.Contains("2901", StringComparison.Ordinal)
        );

        await Logctl("queues skip skipped --discard --execute").RunAsync();
        await Logctl("queues skip skipped --offset 2001 --discard --execute").RunAsync();

        Assert.Contains("already acknowledged", (await Logctl("queues skip skipped --offset 2000 --discard").TryAsync()).Errors);
        await ExpectAsync("skipped", Odd.Except([2_001, 2_901]));
    }

    [Fact]
    public async Task A_redrive_omits_the_dead_letters_that_a_selector_has_consumed()
    {
        await Logctl($"queues create letters {Jms}").RunAsync();
        await using var client = await FillAsync(
            "origin",
            "--config x-dead-letter-exchange= --config x-dead-letter-routing-key=letters",
            count: 6
        );
        await client.TakeAsync("origin", "n >= 0", 6, (link, message) => link.Reject(message));
        await client.TakeAsync("letters", "n % 2 = 0", 3, (link, message) => link.Accept(message));
        await ExpectAsync("letters", [1, 3, 5]);

        await Logctl("queues redrive letters --execute").RunAsync();

        await ExpectAsync("origin", [1, 3, 5]);
        await ExpectAsync("letters", []);
    }

    [Fact]
    public async Task A_move_omits_a_message_whose_dead_letter_is_blocked()
    {
        await using var client = await FillAsync("blocked", $"{Jms} --config x-dead-letter-exchange=missing", count: 3);
        await Logctl("queues create unblocked").RunAsync();
        await client.TakeAsync("blocked", "n = 1", 1, (link, message) => link.Reject(message));
        await ExpectAsync("blocked", [0, 2]);

        await Logctl("queues move blocked unblocked --execute").RunAsync();

        await ExpectAsync("unblocked", [0, 2]);
    }

    private async Task<Client> FillAsync(string queue, string options, int count = Count)
    {
        await Logctl($"queues create {queue} {options}").RunAsync();
        var client = new Client(await Connection.Factory.CreateAsync(new Address($"amqp://guest:guest@{new Uri(node.Uri).Authority}")));
        await client.SendAsync(queue, count);
        return client;
    }

    private async Task ExpectAsync(string queue, IEnumerable<int> numbers)
    {
        await UntilAsync($"{numbers.Count()}", $"queues describe {queue}", "ready");
        await UntilAsync(string.Join("; ", numbers), $"queues peek {queue} --count {Count}", "value");
    }

    private Task<string> UntilAsync(string expected, string command, string column) =>
        Wait.ForAsync(
            async () => ApiClient.Columns(JsonNode.Parse(await Logctl($"{command} -o json").OutputAsync()), column),
            seen => seen == expected,
            goal: command
        );

    private Tool Logctl(string command) => new(Executables.Logctl, ["-b", node.Bootstrap, .. command.Split(' ')]);

    private sealed class Client(Connection connection) : IAsyncDisposable
    {
        private readonly Session _session = new(connection);

        /// <summary>Sends the numbers from 0. Every third message has a priority, and the others get the default of the queue.</summary>
        public async Task SendAsync(string queue, int count)
        {
            var sender = new SenderLink(_session, "sender", $"/queues/{queue}");
            await Task.WhenAll(
                Enumerable
                    .Range(0, count)
                    .Select(n =>
                        sender.SendAsync(
                            new()
                            {
                                Header = n % 3 == 0 ? new() { Priority = 2 } : null,
                                ApplicationProperties = new() { ["n"] = n },
                                BodySection = new Data { Binary = Encoding.ASCII.GetBytes($"{n}") },
                            }
                        )
                    )
            );
        }

        public async Task TakeAsync(string queue, string selector, int count, Action<ReceiverLink, Message> settle)
        {
            var filter = new DescribedValue(new Symbol("apache.org:selector-filter:string"), selector);
            var source = new Source
            {
                Address = $"/queues/{queue}",
                FilterSet = new() { [new Symbol("jms-selector")] = filter },
            };
            var link = new ReceiverLink(_session, $"{queue} {selector}", source, onAttached: null);
            link.SetCredit(count, autoRestore: false);
            for (var i = 0; i < count; i++)
                settle(link, await link.ReceiveAsync());
            await link.CloseAsync();
        }

        public async ValueTask DisposeAsync() => await connection.CloseAsync();
    }
}
