using System.Diagnostics;
using System.Globalization;
using LogCluster.Harness.Clients;
using LogCluster.LoadGenerator.Reports;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>
/// Measures the shapes of load in which RabbitMQ is hard to beat, mostly because it writes less. One node of each broker takes its turn in
/// each round. Prints Markdown.
/// </summary>
internal static class ShapeSuite
{
    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(3);

    public static readonly Shape[] Shapes =
    [
        new("1 MB messages/s", Target.AtLeast(1), Flow(new(BodyBytes: 1_000_000, Window: 5, Prefetch: 5))),
        new(
            "100 kB to 20 queues, deliveries/s",
            Target.AtLeast(0.7),
            Flow(new(BodyBytes: 100_000, Window: 5, Prefetch: 10, QueueCount: 20))
        ),
        new("unconfirmed messages/s", Target.AtLeast(1), Flow(new(BodyBytes: 100, Window: 0, Prefetch: 100, IsTransient: true))),
        new(
            "transient messages/s, confirmed singly",
            Target.AtLeast(1),
            Flow(new(BodyBytes: 1_000, Window: 1, Prefetch: 100, IsTransient: true))
        ),
        new("declare and publish, messages/s", Target.AtLeast(1), Repeat(DeclareAndPublishAsync)),
        new("durable queue churn, queues/s", Target.AtLeast(1), Repeat((client, _) => ComeAndGoAsync(client))),
    ];

    private static readonly RoundTable<Round> Table = new(
        ("per second", "N0", round => round.PerSecond),
        ("CPU µs each", "N0", round => round.CpuSeconds * 1e6 / round.Count),
        ("kB written each", "N1", round => round.WrittenBytes / 1e3 / round.Count)
    );

    /// <param name="args">The number of rounds.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var roundCount = args is [var text] ? int.Parse(text, CultureInfo.InvariantCulture) : 3;
        await using var rabbit = await RabbitCluster.StartAsync(1);
        List<(string Name, Runner Run)> brokers = [("LogCluster", OnNewNode(options.Server))];
        if (options.Earlier is { } earlier)
            brokers.Add(("earlier", OnNewNode(earlier)));
        if (rabbit.Nodes.Count > 0)
            brokers.Add(("RabbitMQ", On(rabbit.Brokers)));

        Console.WriteLine(string.Join('\n', Table.Head));
        foreach (var shape in Shapes)
        {
            var rounds = brokers.ToDictionary(broker => broker.Name, _ => new List<Round>(), StringComparer.Ordinal);
            foreach (var broker in Enumerable.Repeat(brokers, roundCount).SelectMany(round => round))
                rounds[broker.Name].Add(await broker.Run(shape, RoundTime));
            Console.WriteLine(string.Join('\n', Table.Rows(shape.Name, rounds)));
        }

        return 0;
    }

    /// <summary>Starts a new node for each round.</summary>
    public static Runner OnNewNode(string server) =>
        async (shape, time) =>
        {
            await using var node = AmqpSuite.Start(server, count: 1);
            var brokers = await AmqpSuite.ReachAsync(node);

            // The first queue also creates the internal topics.
            using (var client = await brokers.ConnectAsync(0))
                await ComeAndGoAsync(client);
            return await On(brokers)(shape, time);
        };

    public static Runner On(AmqpBrokers broker) =>
        async (shape, time) =>
        {
            PageCache.Flush();
            var id = broker.ProcessIds[0];
            var (cpuSeconds, writtenBytes) = (ProcessFigures.Of(id).CpuSeconds, ProcessFigures.WrittenBytesOf(id));
            var count = await shape.RunAsync(broker, time);
            return new(count, time, ProcessFigures.Of(id).CpuSeconds - cpuSeconds, ProcessFigures.WrittenBytesOf(id) - writtenBytes);
        };

    private static Func<AmqpBrokers, TimeSpan, Task<long>> Flow(AmqpShape shape) => (brokers, time) => shape.RunAsync(brokers, time);

    private static Func<AmqpBrokers, TimeSpan, Task<long>> Repeat(Func<AmqpSocket, string, Task> step) =>
        async (brokers, time) =>
        {
            using var client = await brokers.ConnectAsync(0);
            var (queue, count) = (AmqpShape.NewName(), 0L);
            for (var clock = Stopwatch.StartNew(); clock.Elapsed < time; count++)
                await step(client, queue);
            await client.DeleteAsync(queue);
            return count;
        };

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

    /// <summary>Runs one round on one broker.</summary>
    public delegate Task<Round> Runner(Shape shape, TimeSpan time);

    /// <param name="Target">The target for our throughput, relative to RabbitMQ.</param>
    /// <param name="RunAsync">Returns the number of operations in the given time.</param>
    public sealed record Shape(string Name, Target Target, Func<AmqpBrokers, TimeSpan, Task<long>> RunAsync);

    public sealed record Round(long Count, TimeSpan Time, double CpuSeconds, long WrittenBytes)
    {
        public double PerSecond => Count / Time.TotalSeconds;
    }
}
