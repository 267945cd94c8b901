using System.Text;
using RabbitMQ.Client;

namespace Patterns;

/// <summary>A direct exchange gives a message to the queues that are bound with its key.</summary>
internal static class Routing
{
    public static async Task RunAsync(IConnection connection)
    {
        await using var channel = await connection.CreateChannelAsync();
        await channel.ExchangeDeclareAsync("parcels", ExchangeType.Direct);
        var support = await Inbox.SubscribeAsync(channel, "parcels", "lost");
        var tracking = await Inbox.SubscribeAsync(channel, "parcels", "sent", "lost");

        foreach (var key in new[] { "packed", "sent", "lost" })
            await channel.BasicPublishAsync("parcels", key, Encoding.UTF8.GetBytes($"parcel {key}"));

        await support.PrintAsync("support", count: 1);
        await tracking.PrintAsync("tracking", count: 2);
    }
}
