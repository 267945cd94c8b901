namespace Recipes;

/// <summary>The exchange remembers each id for ten minutes, and drops further messages with it.</summary>
internal static class Deduplicate
{
    public static async Task RunAsync(Cluster cluster)
    {
        await cluster.CreateTopicAsync("payments");
        await cluster.CreateTopicAsync(
            "payments.once",
            ("exchange.type", "fanout"),
            ("exchange.bindings", "payments"),
            ("exchange.deduplication.window.ms", "600000")
        );

        foreach (var payment in new[] { "payment-1", "payment-1", "payment-2" })
            await cluster.SendAsync("payments.once", "customer-1", payment, ("x-message-id", payment));

        cluster.Print("payments", count: 2);
    }
}
