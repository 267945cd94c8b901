using System.Diagnostics;
using System.Globalization;
using LogCluster.Harness.Clients;

namespace LogCluster.LoadGenerator.Rabbits;

/// <summary>
/// Measures the shapes of load in which RabbitMQ is hard to beat, mostly because it writes less. One node of each broker takes its turn in
/// each round. Prints Markdown.
/// </summary>
internal static class ShapeSuite
{
    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(3);

    private static readonly (string Name, Func<AmqpBrokers, Task<long>> RunAsync)[] Shapes =
    [
        ("messages of 1 MB", Flow(new(BodyBytes: 1_000_000, Window: 5, Prefetch: 5))),
        ("100 kB to 20 queues", Flow(new(BodyBytes: 100_000, Window: 5, Prefetch: 10, QueueCount: 20))),
        ("a declaration before each publish", brokers => RepeatAsync(brokers, DeclareAndPublishAsync)),
        ("transient messages, confirmed one by one", Flow(new(BodyBytes: 1_000, Window: 1, Prefetch: 100, IsTransient: true))),
        ("a publisher without confirms", Flow(new(BodyBytes: 100, Window: 0, Prefetch: 100, IsTransient: true))),
        ("durable queues that come and go", brokers => RepeatAsync(brokers, (client, _) => ComeAndGoAsync(client))),
    ];

    private static readonly RoundTable<Round> Table = new(
        ("a second", "N0", round => round.Count / RoundTime.TotalSeconds),
        ("CPU µs each", "N0", round => round.CpuSeconds * 1e6 / round.Count),
        ("kB written each", "N1", round => round.WrittenBytes / 1e3 / round.Count)
    );

    /// <param name="args">The number of rounds.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var roundCount = args is [var text] ? int.Parse(text, CultureInfo.InvariantCulture) : 3;
        await using var rabbit = RabbitNode.Executable is { } executable ? new RabbitNode(executable, AmqpSuite.RabbitPort) : null;
        List<(string Name, Func<Func<AmqpBrokers, Task<long>>, Task<Round>> MeasureAsync)> brokers =
        [
            ("LogCluster", shape => MeasureAsync(options.Server, shape)),
        ];
        if (options.Earlier is { } earlier)
            brokers.Add(("earlier", shape => MeasureAsync(earlier, shape)));
        if (rabbit is not null)
        {
            await (await rabbit.ConnectAsync()).DisposeAsync();
            brokers.Add(("RabbitMQ", shape => MeasureAsync(new AmqpBrokers([rabbit.Port], [rabbit.ProcessId]), shape)));
        }

        Console.WriteLine(string.Join('\n', Table.Head));
        foreach (var (name, shape) in Shapes)
        {
            var rounds = brokers.ToDictionary(broker => broker.Name, _ => new List<Round>(), StringComparer.Ordinal);
            foreach (var broker in Enumerable.Repeat(brokers, roundCount).SelectMany(round => round))
                rounds[broker.Name].Add(await broker.MeasureAsync(shape));
            Console.WriteLine(string.Join('\n', Table.Rows(name, rounds)));
        }

        return 0;
    }

    private static async Task<Round> MeasureAsync(string server, Func<AmqpBrokers, Task<long>> shape)
    {
        await using var node = AmqpSuite.Start(server, count: 1);
        var brokers = await AmqpSuite.ReachAsync(node);

        // The first queue also creates the internal topics.
        using (var client = await brokers.ConnectAsync(0))
            await ComeAndGoAsync(client);
        return await MeasureAsync(brokers, shape);
    }

    private static async Task<Round> MeasureAsync(AmqpBrokers broker, Func<AmqpBrokers, Task<long>> shape)
    {
        PageCache.Flush();
        var id = broker.ProcessIds[0];
        var (cpuSeconds, writtenBytes) = (ProcessFigures.Of(id).CpuSeconds, ProcessFigures.WrittenBytesOf(id));
        return new(await shape(broker), ProcessFigures.Of(id).CpuSeconds - cpuSeconds, ProcessFigures.WrittenBytesOf(id) - writtenBytes);
    }

    private static Func<AmqpBrokers, Task<long>> Flow(AmqpShape shape) => brokers => shape.RunAsync(brokers, RoundTime);

    private static async Task<long> RepeatAsync(AmqpBrokers brokers, Func<AmqpSocket, string, Task> step)
    {
        using var client = await brokers.ConnectAsync(0);
        var (queue, count) = (AmqpShape.NewName(), 0L);
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < RoundTime; count++)
            await step(client, queue);
        await client.DeleteAsync(queue);
        return count;
    }

    private static async Task DeclareAndPublishAsync(AmqpSocket client, string queue)
    {
        await client.DeclareAsync(queue, AmqpShape.Type);
        client.Publish(AmqpSocket.Template(queue, bodyBytes: 8), client.PublishedCount);
    }

    private static async Task ComeAndGoAsync(AmqpSocket client)
    {
        var queue = AmqpShape.NewName();
        await client.DeclareAsync(queue, AmqpShape.Type);
        await client.BindAsync(queue, AmqpShape.Exchange, queue);
        await client.DeleteAsync(queue);
    }

    private sealed record Round(long Count, double CpuSeconds, long WrittenBytes);
}
