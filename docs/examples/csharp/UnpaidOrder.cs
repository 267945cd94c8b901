namespace Recipes;

/// <summary>Each order schedules its own expiry, and a payment cancels that message.</summary>
internal static class UnpaidOrder
{
    public static async Task RunAsync(Cluster cluster)
    {
        await cluster.CreateTopicAsync("expiries");
        await cluster.CreateTopicAsync("expiries.delayed", ("exchange.type", "fanout"), ("exchange.bindings", "expiries"));

        await PlaceAsync("order-1");
        await PayAsync("order-1");
        await PlaceAsync("order-2");
        cluster.Print("expiries", count: 1);

        Task PlaceAsync(string order) =>
            cluster.SendAsync("expiries.delayed", order, "is unpaid", ("x-message-id", order), ("x-delay-ms", "10000"));

        Task PayAsync(string order) => cluster.SendAsync("expiries.delayed", order, "", ("x-message-id", order), ("x-action", "cancel"));
    }
}
