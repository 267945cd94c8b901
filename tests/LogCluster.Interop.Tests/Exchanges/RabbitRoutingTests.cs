using System.Text;
using System.Text.Json;
using LogCluster.Interop.Nodes;
using LogCluster.Testing;
using RabbitMQ.Client;

namespace LogCluster.Interop.Exchanges;

/// <summary>A node and a real RabbitMQ get the same generated bindings and messages.</summary>
[Trait("Category", "Long")]
public sealed class RabbitRoutingTests
{
    private const int Targets = 30;
    private const int Messages = 500;
    private static readonly string[] Words = ["a", "b", "a", "b", "", "*", "#", "#", "a*"];

    private readonly Random _random = new(1);

    [RabbitFact]
    public async Task Both_route_alike()
    {
        await using var rabbit = new RabbitNode(RabbitNode.Executable!, Ports.Free(1, 2));
        await using var node = await TestCluster.StartAsync();
        await using var connection = await rabbit.ConnectAsync();
        await using var channel = await connection.CreateChannelAsync(
            new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
        );
        foreach (var type in new[] { "direct", "fanout", "topic", "headers" })
        {
            var bindings = Enumerable.Range(0, type == "fanout" ? 3 : 2 * Targets).Select(i => Generate($"{type}-{i % Targets}")).ToList();
            var messages = Enumerable.Range(0, Messages).Select(i => Generate($"{i}")).ToList();
            var expected = await RouteAsync(channel, type, bindings, messages);
            Assert.NotEmpty(expected);
            Assert.Equal(expected, await RouteAsync(node.BootstrapServers, type, bindings, messages, expected.Count));
        }
    }

    private static async Task<List<string>> RouteAsync(IChannel channel, string type, List<Route> bindings, List<Route> messages)
    {
        await channel.ExchangeDeclareAsync(Alternate(type), "fanout");
        await channel.ExchangeDeclareAsync(
            type,
            type,
            durable: false,
            autoDelete: false,
            new Dictionary<string, object?> { ["alternate-exchange"] = Alternate(type) }
        );
        foreach (var target in TargetsOf(type, bindings))
            await channel.QueueDeclareAsync(target);
        await channel.QueueBindAsync(Alternate(type), Alternate(type), "");
        foreach (var binding in bindings)
            await channel.QueueBindAsync(binding.Name, type, binding.Key, binding.Headers);
        foreach (var message in messages)
            await channel.BasicPublishAsync(
                type,
                message.Key,
                mandatory: false,
                new BasicProperties { Headers = message.Headers },
                Encoding.UTF8.GetBytes(message.Name)
            );
        var arrived = new List<string>();
        foreach (var target in TargetsOf(type, bindings))
        {
            while (await channel.BasicGetAsync(target, autoAck: true) is { } result)
                arrived.Add($"{target} {Encoding.UTF8.GetString(result.Body.Span)}");
        }

        return arrived;
    }

    private static async Task<List<string>> RouteAsync(
        string bootstrap,
        string type,
        List<Route> bindings,
        List<Route> messages,
        int expectedCount
    )
    {
        foreach (var target in TargetsOf(type, bindings))
            await StockClient.CreateAsync(bootstrap, target);
        var texts = bindings.Select(binding =>
            type switch
            {
                "fanout" => binding.Name,
                "headers" => $"{binding.Name}:{string.Join('&', binding.Headers.Select(pair => $"{pair.Key}={pair.Value}"))}",
                _ => $"{binding.Name}:{binding.Key}",
            }
        );
        await StockClient.CreateAsync(
            bootstrap,
            type,
            $"exchange.type={type}",
            $"exchange.bindings={string.Join(',', texts.Distinct(StringComparer.Ordinal))}",
            $"exchange.alternate.topic={Alternate(type)}"
        );
        using var producer = StockClient.Producer(bootstrap);
        foreach (var message in messages)
            await producer.ProduceAsync(
                type,
                new()
                {
                    Key = message.Key,
                    Value = message.Name,
                    Headers = StockClient.HeadersOf(message.Headers.Select(pair => (pair.Key, $"{pair.Value}"))),
                }
            );
        // The exchange has delivered as many records as RabbitMQ, and then it has none left. Too few show in the comparison.
        await Wait.IsReachedAsync(
            () => Task.FromResult(TargetsOf(type, bindings).Sum(target => StockClient.EndOffset(bootstrap, target)) >= expectedCount),
            Wait.DefaultTimeout
        );
        await Wait.ForAsync(QuorumText.Logctl(bootstrap, "exchanges", "describe", type, "-o", "jsonl").OutputAsync, described =>
            JsonElement.Parse(described).GetProperty("due").GetInt64() == 0
        );
        return
        [
            .. TargetsOf(type, bindings)
                .SelectMany(target => QueueApplication.ValuesOf(bootstrap, target), (target, value) => $"{target} {value}"),
        ];
    }

    private static string Alternate(string type) => $"{type}-rest";

    private static IEnumerable<string> TargetsOf(string type, List<Route> bindings) =>
        bindings.Select(binding => binding.Name).Union([Alternate(type)], StringComparer.Ordinal);

    private Route Generate(string name) =>
        new(
            name,
            string.Join('.', _random.GetItems(Words, _random.Next(5))),
            _random
                .GetItems<char>("pqr", _random.Next(1, 5))
                .Distinct()
                .ToDictionary(letter => $"{letter}", object? (_) => $"{_random.Next(4)}", StringComparer.Ordinal)
        );

    /// <param name="Name">The target of a binding, or the value of a message.</param>
    private sealed record Route(string Name, string Key, Dictionary<string, object?> Headers);
}

[AttributeUsage(AttributeTargets.Method)]
internal sealed class RabbitFactAttribute : FactAttribute
{
    public RabbitFactAttribute() => Skip = RabbitNode.Executable is null ? "rabbitmq-server is not on the PATH." : null;
}
