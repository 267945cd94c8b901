using LogCluster.Harness.Clients;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.LoadGenerator.Memory;

/// <summary>
/// A tenant without quotas that takes as much memory, disk and time as it can. Its open messages stay few enough for the disk. It begins an
/// attack again when the node refuses it. It has a process of its own, so that its garbage does not delay the quiet tenant's client.
/// </summary>
internal sealed class HostileTenant(int port)
{
    public const string Name = "hostile";

    private const int Megabyte = 1 << 20;

    /// <summary>An attack with large messages makes the node write about so many bytes in a second.</summary>
    private const double BytesPerSecond = 20 * Megabyte;

    private static readonly byte[] Body = new byte[15 * Megabyte];

    private static readonly (string Name, Func<HostileTenant, IConnection, Task> Run)[] All =
    [
        ("messages of 10 B to 15 MB pass a held one", (_, connection) => SendEverySizeAsync(connection)),
        ("8 MB for 20 queues with busy consumers", (_, connection) => FanOutAsync(connection)),
        ("a temporary queue without a consumer", (_, connection) => ForgetQueueAsync(connection)),
        ("keys that are costly to route", (_, connection) => RouteAtCostAsync(connection)),
        ("bodies that never come", (tenant, _) => tenant.AnnounceAsync()),
        ("leaked channels", (tenant, _) => tenant.LeakChannelsAsync()),
    ];

    public static string[] Attacks { get; } = [.. All.Select(attack => attack.Name)];

    public static AmqpAccount AccountOf(string tenant) => new(tenant, $"{tenant}-password", VirtualHost: tenant);

    /// <summary>Disposing kills the process, so the tenant goes away without a word.</summary>
    public static NodeProcess Start(int port, string[] attacks) =>
        new(["nice", Environment.ProcessPath!, "-", Name, $"{port}", .. attacks]);

    /// <summary>Never completes, unless it fails.</summary>
    public async Task<int> RunAsync(string[] attacks)
    {
        await await Task.WhenAny(All.Where(attack => attacks.Contains(attack.Name)).Select(attack => RepeatAsync(attack.Run)));
        return 1;
    }

    private static Task<IChannel> ConfirmingChannelAsync(IConnection connection) =>
        connection.CreateChannelAsync(new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true));

    private static async Task DeclareEmptyAsync(IChannel channel, string queue)
    {
        await channel.QueueDeclareAsync(queue, durable: true, exclusive: false, autoDelete: false);
        await channel.QueuePurgeAsync(queue);
    }

    private static Task<string> ConsumeAsync(IChannel channel, string queue, Func<ulong, Task> onDelivery)
    {
        var consumer = new AsyncEventingBasicConsumer(channel);
        consumer.ReceivedAsync += (_, delivery) => onDelivery(delivery.DeliveryTag);
        return channel.BasicConsumeAsync(queue, autoAck: false, consumer);
    }

    private static Task PublishAsync(IChannel channel, string exchange, string key, int bytes, int copyCount = 1) =>
        Task.WhenAll(
            channel.BasicPublishAsync(exchange, key, Body.AsMemory(0, bytes)).AsTask(),
            Task.Delay(TimeSpan.FromSeconds(copyCount * bytes / BytesPerSecond))
        );

    private static async Task SendEverySizeAsync(IConnection connection)
    {
        var channel = await ConfirmingChannelAsync(connection);
        await DeclareEmptyAsync(channel, "sizes");
        await ConsumeAsync(channel, "sizes", tag => tag == 1 ? Task.CompletedTask : channel.BasicAckAsync(tag, multiple: false).AsTask());
        while (true)
            await PublishAsync(channel, "", "sizes", (int)(10 * Math.Pow(Body.Length / 10, Random.Shared.NextDouble())));
    }

    private static async Task FanOutAsync(IConnection connection)
    {
        const int QueueCount = 20;
        var channel = await ConfirmingChannelAsync(connection);
        await channel.ExchangeDeclareAsync("fan", ExchangeType.Fanout, durable: true);
        foreach (var queue in Enumerable.Range(0, QueueCount).Select(number => $"fan-{number}"))
        {
            var worker = await connection.CreateChannelAsync();
            await DeclareEmptyAsync(worker, queue);
            await worker.QueueBindAsync(queue, "fan", "");
            await ConsumeAsync(worker, queue, async tag =>
            {
                await Task.Delay(TimeSpan.FromSeconds(3));
                await worker.BasicAckAsync(tag, multiple: false);
            });
        }

        while (true)
            await PublishAsync(channel, "fan", "", 8 * Megabyte, QueueCount);
    }

    private static async Task ForgetQueueAsync(IConnection connection)
    {
        var channel = await ConfirmingChannelAsync(connection);
        var queue = await channel.QueueDeclareAsync();
        while (true)
            await PublishAsync(channel, "", queue.QueueName, 100_000);
    }

    private static async Task RouteAtCostAsync(IConnection connection)
    {
        var channel = await ConfirmingChannelAsync(connection);
        await channel.ExchangeDeclareAsync("maze", ExchangeType.Topic, durable: true);
        await DeclareEmptyAsync(channel, "maze");
        for (var number = 0; number < 300; number++)
        {
            var words = Enumerable.Range(0, 9).Select(bit => (number >> bit) % 2 == 0 ? "*" : "a").Concat(Enumerable.Repeat("#", 115));
            await channel.QueueBindAsync("maze", "maze", $"{string.Join('.', words)}.z");
        }

        while (true)
            await PublishAsync(channel, "maze", string.Join('.', Enumerable.Repeat("a", 127)), 10);
    }

    private async Task AnnounceAsync()
    {
        var sockets = new List<AmqpSocket>();
        try
        {
            while (sockets.Count < 50)
            {
                sockets.Add(await AmqpSocket.ConnectAsync("127.0.0.1", port, AccountOf(Name)));
                await sockets[^1].AnnounceAsync("nowhere", Body.Length);
            }

            await Task.Delay(TimeSpan.FromSeconds(20));
        }
        finally
        {
            sockets.ForEach(socket => socket.Dispose());
        }
    }

    private async Task LeakChannelsAsync()
    {
        while (true)
        {
            var connection = await ConnectAsync();
            for (var i = 0; i < 2_000; i++)
                await connection.CreateChannelAsync();
        }
    }

    private async Task RepeatAsync(Func<HostileTenant, IConnection, Task> attack)
    {
        for (; ; await Task.Delay(TimeSpan.FromSeconds(1)))
        {
            try
            {
                await using var connection = await ConnectAsync();
                await attack(this, connection);
            }
            catch (Exception e) when (e is IOException or OperationCanceledException or RabbitMQClientException)
            {
                await Console.Error.WriteLineAsync(e.Message);
            }
        }
    }

    private Task<IConnection> ConnectAsync() =>
        new ConnectionFactory
        {
            Uri = new($"amqp://{Name}:{AccountOf(Name).Password}@127.0.0.1:{port}/{Name}"),
            AutomaticRecoveryEnabled = false,
        }.CreateConnectionAsync();
}
