using System.Diagnostics;
using System.Text.Json.Nodes;
using Confluent.Kafka;

namespace LogCluster.LoadGenerator.Schemas;

/// <summary>Measures the load of a large registry, a lookup in it, and what the check of ids costs a producer. Prints Markdown.</summary>
internal static class SchemaSuite
{
    private const int Port = 24_792;
    private const int SchemaCount = 100_000;
    private const int LookUpCount = 5_000;
    private const int RecordCount = 1_000_000;
    private const int RecordBytes = 100;
    private const int RoundCount = 7;

    public static async Task<int> RunAsync(string server)
    {
        await using var node = new LogClusterBroker(server, Port) { Settings = [$"schema.registry.listener=127.0.0.1:{Port + 2}"] };
        node.Start();
        await FirstProduce.TimeAsync(() => { }, Port);
        await FillAsync(node.Bootstrap);
        node.Restart();
        await FirstProduce.TimeAsync(() => { }, Port);
        await RealTime.PassAsync(2_000);

        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        var first = await LookUpAsync(http, SchemaCount);
        Console.WriteLine("| | aim | measured |\n|---|---|---|");
        Console.WriteLine($"| the first call after a start, with {SchemaCount} schemas | 2 s | {first.TotalSeconds:F1} s |");
        var times = new List<double>();
        while (times.Count < LookUpCount)
            times.Add((await LookUpAsync(http, Random.Shared.Next(1, SchemaCount))).TotalMilliseconds);
        Console.WriteLine($"| a lookup by id, at the median | 1 ms | {MedianOf(times):F2} ms |");

        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, "plain");
        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, "topic1", "schema.validation.value=id");
        var rounds = Enumerable
            .Range(0, RoundCount)
            .Select(_ => (Plain: Produce(node, "plain"), Checked: Produce(node, "topic1")))
            .ToList();
        Console.WriteLine(
            $"| a produce with checked ids, to one without | 1.05 | {MedianOf(rounds.Select(one => one.Checked.Time / one.Plain.Time)):F2} "
                + $"in time, {MedianOf(rounds.Select(one => one.Checked.CpuSeconds / one.Plain.CpuSeconds)):F2} in the node's CPU |"
        );
        return 0;
    }

    /// <summary>Each key is there once, as after a compaction.</summary>
    private static async Task FillAsync(string bootstrap)
    {
        await Harness.Clients.StockClient.CreateAsync(bootstrap, "_schemas", "cleanup.policy=compact");
        using var producer = Harness.Clients.StockClient.Producer(bootstrap);
        var fields = string.Join(',', Enumerable.Range(0, 10).Select(number => $$"""{"name":"field{{number}}","type":"string"}"""));
        for (var id = 1; id <= SchemaCount; id++)
        {
            var value = new JsonObject { ["id"] = id, ["schema"] = $$"""{"type":"record","name":"R{{id}}","fields":[{{fields}}]}""" };
            var key = $$"""{"keytype":"SCHEMA","subject":"topic{{id}}-value","version":1,"magic":1}""";
            producer.Produce("_schemas", new() { Key = key, Value = value.ToJsonString() });
        }

        producer.Flush(Wait.LongTimeout);
    }

    private static async Task<TimeSpan> LookUpAsync(HttpClient http, int id)
    {
        var clock = Stopwatch.StartNew();
        await http.GetStringAsync(new Uri($"http://127.0.0.1:{Port + 2}/schemas/ids/{id}"));
        return clock.Elapsed;
    }

    private static (TimeSpan Time, double CpuSeconds) Produce(LogClusterBroker node, string topic)
    {
        var config = new ProducerConfig
        {
            BootstrapServers = node.Bootstrap,
            QueueBufferingMaxMessages = RecordCount,
            EnableDeliveryReports = false,
        };
        using var producer = new ProducerBuilder<Null, byte[]>(config).Build();
        var message = new Message<Null, byte[]> { Value = [0, 0, 0, 0, 1, .. new byte[RecordBytes - 5]] };
        var (before, cpuBefore, clock) = (
            Harness.Clients.StockClient.EndOffset(node.Bootstrap, topic),
            node.Figures.CpuSeconds,
            Stopwatch.StartNew()
        );
        for (var i = 0; i < RecordCount; i++)
            producer.Produce(topic, message);
        producer.Flush(Wait.LongTimeout);
        var cost = (clock.Elapsed, node.Figures.CpuSeconds - cpuBefore);
        return Harness.Clients.StockClient.EndOffset(node.Bootstrap, topic) == before + RecordCount
            ? cost
            : throw new InvalidOperationException($"{topic} has refused records");
    }

    private static double MedianOf(IEnumerable<double> values)
    {
        double[] sorted = [.. values.Order()];
        return sorted[sorted.Length / 2];
    }
}
