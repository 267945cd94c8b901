using System.Text;
using RabbitMQ.Client;

namespace Patterns;

/// <summary>A topic exchange matches keys with patterns: * stands for one word, and # for any number of words.</summary>
internal static class Topics
{
    public static async Task RunAsync(IConnection connection)
    {
        await using var channel = await connection.CreateChannelAsync();
        await channel.ExchangeDeclareAsync("events", ExchangeType.Topic);
        var billing = await Inbox.SubscribeAsync(channel, "events", "order.*.paid");
        var europe = await Inbox.SubscribeAsync(channel, "events", "order.eu.#");

        foreach (var key in new[] { "user.renamed", "order.us.paid", "order.eu.parcel.lost", "order.eu.paid" })
            await channel.BasicPublishAsync("events", key, Encoding.UTF8.GetBytes(key));

        await billing.PrintAsync("billing", count: 2);
        await europe.PrintAsync("europe", count: 2);
    }
}
