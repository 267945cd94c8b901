using System.Text;
using RabbitMQ.Client;

namespace Patterns;

/// <summary>A fanout exchange gives each subscriber a copy of every message.</summary>
internal static class PublishSubscribe
{
    public static async Task RunAsync(IConnection connection)
    {
        await using var channel = await connection.CreateChannelAsync();
        await channel.ExchangeDeclareAsync("prices", ExchangeType.Fanout);
        var shop = await Inbox.SubscribeAsync(channel, "prices", "");
        var kiosk = await Inbox.SubscribeAsync(channel, "prices", "");

        await channel.BasicPublishAsync("prices", routingKey: "", Encoding.UTF8.GetBytes("tea 3.50"));

        await shop.PrintAsync("shop", count: 1);
        await kiosk.PrintAsync("kiosk", count: 1);
    }
}
