using System.Globalization;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>Measures AMQP beside RabbitMQ, on one node and on three. The brokers take turns in each round. Prints Markdown.</summary>
internal static class AmqpSuite
{
    private const int Port = 24_892;
    private const int AmqpPort = 25_100;

    public static async Task<int> RunAsync(string server, string[] args)
    {
        int[] numbers = [.. args.Select(argument => int.Parse(argument, CultureInfo.InvariantCulture))];
        if (RabbitNode.Executable is null)
            Console.WriteLine("RabbitMQ is skipped, because rabbitmq-server is not on the PATH.");
        foreach (var count in numbers is [_, var only] ? [only] : new[] { 1, 3 })
        {
            await using var rabbits = await RabbitCluster.StartAsync(count);
            await CompareAsync(server, count, rabbits.Brokers, rounds: numbers.FirstOrDefault(3));
        }

        return 0;
    }

    public static NodeCluster Start(string server, int count) =>
        new(server, Port, count, settings: $"amqp.listeners=PLAINTEXT://127.0.0.1:{AmqpPort / 10}{{id}}");

    /// <summary>Completes when each node takes connections.</summary>
    public static async Task<AmqpBrokers> ReachAsync(NodeCluster cluster)
    {
        var brokers = new AmqpBrokers([.. cluster.Ids.Select(id => AmqpPort + id)], [.. cluster.Ids.Select(cluster.ProcessIdOf)]);
        foreach (var id in cluster.Ids)
            await Wait.RetryAsync(async () => (await brokers.ConnectAsync(id)).Dispose(), e => e is IOException);
        return brokers;
    }

    private static async Task CompareAsync(string server, int count, AmqpBrokers rabbit, int rounds)
    {
        await using var cluster = Start(server, count);
        var own = await ReachAsync(cluster);
        List<(string Name, AmqpBrokers Brokers, string Type)> columns = [("LogCluster", own, "quorum")];
        if (rabbit.Ports.Length > 0)
            columns.AddRange(("RabbitMQ, quorum", rabbit, "quorum"), ("RabbitMQ, classic", rabbit, "classic"));

        List<(string Column, string Row, double Value)> figures =
        [
            .. columns.Select(one => (one.Name, "idle: MB a node", one.Brokers.ResidentMegabytes)),
        ];
        foreach (var (name, brokers, type) in Enumerable.Repeat(columns, rounds).SelectMany(round => round))
            await MeasureAsync(new(brokers, type), (row, value) => figures.Add((name, row, value)));
        if (count == 1)
        {
            var idle = await new AmqpLoad(own, "quorum").IdleAmqp10Async(10_000);
            figures.Add((columns[0].Name, $"{idle.Count:N0} idle AMQP 1.0 connections: MB", idle.Megabytes));
        }

        foreach (var (name, brokers, type) in columns.Where(column => count > 1 && column.Type == "quorum"))
            figures.Add((name, "deliveries again after a kill: s", await new AmqpLoad(brokers, type).FailOverAsync()));

        Console.WriteLine($"\n| nodes: {count} | {string.Join(" | ", columns.Select(column => column.Name))} |");
        Console.WriteLine($"|---|{string.Concat(columns.Select(_ => "---|"))}");
        foreach (var row in figures.GroupBy(figure => figure.Row, StringComparer.Ordinal))
        {
            var values = row.ToLookup(figure => figure.Column, figure => figure.Value, StringComparer.Ordinal);
            Console.WriteLine($"| {row.Key} | {string.Join(" | ", columns.Select(column => Cell([.. values[column.Name].Order()])))} |");
        }
    }

    private static async Task MeasureAsync(AmqpLoad load, Action<string, double> note)
    {
        (string, (double, double, double))[] streams =
        [
            ("1 queue, 100 B", await load.StreamAsync(1, 100)),
            ("AMQP 1.0, 1 queue, 100 B", await load.StreamAmqp10Async(100)),
            ("6 queues, 1 kB", await load.StreamAsync(6, 1_000)),
        ];
        foreach (var (name, (perSecond, cpuMicroseconds, residentMegabytes)) in streams)
        {
            note($"{name}: confirmed a second", perSecond);
            note($"{name}: CPU µs a message", cpuMicroseconds);
            note($"{name}: MB a node", residentMegabytes);
        }

        note("request and reply, durable queue: median ms", (await load.CallAsync(isDurable: true)).At(0.5));
        note("request and reply, exclusive queue: median ms", (await load.CallAsync(isDurable: false)).At(0.5));
    }

    private static string Cell(double[] sorted) =>
        sorted.Select(value => value.ToString(value < 10 ? "F2" : "N0", CultureInfo.InvariantCulture)).ToList() switch
        {
            [] => "",
            [var only] => only,
            var all => $"{all[all.Count / 2]} ({all[0]} to {all[^1]})",
        };
}
