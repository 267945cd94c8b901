using System.Text;
using System.Threading.Channels;
using RabbitMQ.Client;
using RabbitMQ.Client.Events;

namespace Patterns;

/// <summary>A consumer whose messages can be awaited, so that each example reads from top to bottom.</summary>
internal sealed class Inbox
{
    private readonly Channel<Message> _messages = Channel.CreateUnbounded<Message>();

    public static async Task<Inbox> OpenAsync(IChannel channel, string queue, bool autoAck = true)
    {
        var (inbox, consumer) = (new Inbox(), new AsyncEventingBasicConsumer(channel));
        consumer.ReceivedAsync += async (_, delivery) =>
        {
            // The body is valid only during this call.
            var message = new Message(Encoding.UTF8.GetString(delivery.Body.Span), delivery.DeliveryTag, delivery.BasicProperties);
            await inbox._messages.Writer.WriteAsync(message, delivery.CancellationToken);
        };
        await channel.BasicConsumeAsync(queue, autoAck, consumer);
        return inbox;
    }

    /// <summary>Consumes from a new queue that the server names, and that ends with the connection.</summary>
    public static async Task<Inbox> SubscribeAsync(IChannel channel, string exchange, params string[] keys)
    {
        var queue = (await channel.QueueDeclareAsync()).QueueName;
        foreach (var key in keys)
            await channel.QueueBindAsync(queue, exchange, key);
        return await OpenAsync(channel, queue);
    }

    public ValueTask<Message> NextAsync() => _messages.Reader.ReadAsync();

    public async Task PrintAsync(string reader, int count)
    {
        for (var i = 0; i < count; i++)
            Console.WriteLine($"{reader}: {(await NextAsync()).Text}");
    }
}

internal sealed record Message(string Text, ulong Tag, IReadOnlyBasicProperties Properties);
