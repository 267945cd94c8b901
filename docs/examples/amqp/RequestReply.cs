using System.Text;
using RabbitMQ.Client;

namespace Patterns;

/// <summary>A client calls a service. With direct reply-to, the reply needs no queue.</summary>
internal static class RequestReply
{
    public static async Task RunAsync(IConnection connection)
    {
        await using var service = await connection.CreateChannelAsync();
        await service.QueueDeclareAsync("stock", durable: true, exclusive: false, autoDelete: false);
        var requests = await Inbox.OpenAsync(service, "stock", autoAck: false);

        await using var client = await connection.CreateChannelAsync();
        var replies = await Inbox.OpenAsync(client, "amq.rabbitmq.reply-to");
        var call = new BasicProperties { ReplyTo = "amq.rabbitmq.reply-to", CorrelationId = "call-1" };
        await client.BasicPublishAsync("", "stock", mandatory: false, call, Encoding.UTF8.GetBytes("tea"));

        var request = await requests.NextAsync();
        var echo = new BasicProperties { CorrelationId = request.Properties.CorrelationId };
        await service.BasicPublishAsync(
            "",
            request.Properties.ReplyTo!,
            mandatory: false,
            echo,
            Encoding.UTF8.GetBytes($"12 boxes of {request.Text}")
        );
        await service.BasicAckAsync(request.Tag, multiple: false);

        var reply = await replies.NextAsync();
        Console.WriteLine($"{reply.Properties.CorrelationId}: {reply.Text}");
    }
}
