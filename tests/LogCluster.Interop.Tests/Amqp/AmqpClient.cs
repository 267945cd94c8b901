using System.Collections.Concurrent;
using System.Text;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace LogCluster.Interop.Amqp;

/// <summary>A connection of RabbitMQ.Client with one channel. It never reconnects, so a test sees each close.</summary>
internal sealed class AmqpClient(IConnection connection, IChannel channel) : IAsyncDisposable
{
    public IConnection Connection => connection;

    public IChannel Channel => channel;

    public ConcurrentQueue<(string Text, BasicDeliverEventArgs Delivery)> Received { get; } = new();

    public static async Task<AmqpClient> ConnectAsync(string uri, Action<ConnectionFactory>? configure = null)
    {
        var factory = new ConnectionFactory
        {
            Uri = new(uri),
            AutomaticRecoveryEnabled = false,
            ContinuationTimeout = Wait.DefaultTimeout,
            HandshakeContinuationTimeout = Wait.DefaultTimeout,
        };
        configure?.Invoke(factory);
        var connection = await factory.CreateConnectionAsync();
        return new(
            connection,
            await connection.CreateChannelAsync(new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true))
        );
    }

    public Task<QueueDeclareOk> DeclareAsync(string queue, Dictionary<string, object?>? arguments = null) =>
        channel.QueueDeclareAsync(queue, durable: true, exclusive: false, autoDelete: false, arguments);

    /// <summary>Completes with the confirm. Throws if the message is refused or reaches no queue.</summary>
    public Task PublishAsync(string key, string text, string exchange = "", BasicProperties? properties = null) =>
        channel
            .BasicPublishAsync(exchange, key, mandatory: true, properties ?? new(), Encoding.UTF8.GetBytes(text))
            .AsTask()
            .WaitAsync(Wait.DefaultTimeout);

    public async Task<string?> GetAsync(string queue, bool autoAck = true) =>
        await channel.BasicGetAsync(queue, autoAck) is { } message ? Encoding.UTF8.GetString(message.Body.Span) : null;

    /// <summary>Adds each message to <see cref="Received"/>, and acknowledges it.</summary>
    public async Task<AsyncEventingBasicConsumer> ConsumeAsync(string queue)
    {
        var consumer = new AsyncEventingBasicConsumer(channel);
        consumer.ReceivedAsync += async (_, delivery) =>
        {
            Received.Enqueue((Encoding.UTF8.GetString(delivery.Body.Span), delivery));
            await channel.BasicAckAsync(delivery.DeliveryTag, multiple: false, delivery.CancellationToken);
        };
        await channel.BasicQosAsync(prefetchSize: 0, prefetchCount: 20, global: false);
        await channel.BasicConsumeAsync(queue, autoAck: false, consumer);
        return consumer;
    }

    /// <summary>Waits for a message, and returns the texts of all that have arrived.</summary>
    public async Task<string[]> ReceiveUntilAsync(string text)
    {
        await Wait.UntilAsync(
            () => Received.Any(message => message.Text == text),
            () => $"{Received.Count} have arrived. {channel.CloseReason}"
        );
        return [.. Received.Select(message => message.Text)];
    }

    public async ValueTask DisposeAsync()
    {
        await channel.DisposeAsync();
        await connection.DisposeAsync();
    }
}
