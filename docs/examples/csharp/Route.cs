namespace Recipes;

/// <summary>A message goes to every topic whose pattern matches: * is one word, and # any number of words.</summary>
internal static class Route
{
    public static async Task RunAsync(Cluster cluster)
    {
        foreach (var target in new[] { "billing", "europe", "unrouted" })
            await cluster.CreateTopicAsync(target);
        await cluster.CreateTopicAsync(
            "events",
            ("exchange.type", "topic"),
            ("exchange.bindings", "billing:order.*.paid,europe:order.eu.#"),
            ("exchange.alternate.topic", "unrouted")
        );

        foreach (var kind in new[] { "order.us.paid", "order.eu.parcel.lost", "user.renamed", "order.eu.paid" })
            await cluster.SendAsync("events", "customer-1", kind, ("x-routing-key", kind));

        cluster.Print("billing", count: 2);
        cluster.Print("europe", count: 2);
        cluster.Print("unrouted", count: 1);
    }
}
