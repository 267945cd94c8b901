namespace Recipes;

/// <summary>Each instance has a group of its own, so each gets every message. This needs no exchange.</summary>
internal static class Broadcast
{
    public static async Task RunAsync(Cluster cluster)
    {
        await cluster.CreateTopicAsync("prices");
        await cluster.SendAsync("prices", "tea", "3.50");
        await cluster.SendAsync("prices", "coffee", "4.20");

        foreach (var instance in new[] { "shop-1", "shop-2" })
        {
            foreach (var price in cluster.Receive("prices", group: $"prices-{instance}").Take(2))
                Console.WriteLine($"{instance}: {price.Key} {price.Value}");
        }
    }
}
