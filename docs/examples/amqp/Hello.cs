using System.Text;
using RabbitMQ.Client;

namespace Patterns;

/// <summary>One message through one queue. The queue is durable, so Kafka clients find the message in the topic of that name.</summary>
internal static class Hello
{
    public static async Task RunAsync(IConnection connection)
    {
        await using var channel = await connection.CreateChannelAsync();
        await channel.QueueDeclareAsync("greetings", durable: true, exclusive: false, autoDelete: false);
        await channel.BasicPublishAsync(exchange: "", routingKey: "greetings", Encoding.UTF8.GetBytes("hello from AMQP"));

        var inbox = await Inbox.OpenAsync(channel, "greetings");
        await inbox.PrintAsync("received", count: 1);
    }
}
