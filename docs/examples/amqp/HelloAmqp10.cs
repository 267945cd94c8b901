using Amqp;

namespace Patterns;

/// <summary>Sends one message over AMQP 1.0 with AMQPNetLite, and receives it. The queue is created on first use.</summary>
internal static class HelloAmqp10
{
    public static async Task RunAsync(string url)
    {
        var connection = await Connection.Factory.CreateAsync(new Address(url));
        var session = new Session(connection);
        using var order = new Amqp.Message("tea");
        await new SenderLink(session, "shop", "orders").SendAsync(order); // Completes when the message is durable.

        var receiver = new ReceiverLink(session, "warehouse", "orders");
        using var received = await receiver.ReceiveAsync();
        Console.WriteLine($"received: {received.Body}");
        receiver.Accept(received);
        await connection.CloseAsync();
    }
}
