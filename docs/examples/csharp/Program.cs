using Recipes;

var recipes = new Dictionary<string, Func<Cluster, Task>>(StringComparer.Ordinal)
{
    ["unpaid_order"] = UnpaidOrder.RunAsync,
    ["retry"] = Retry.RunAsync,
    ["route"] = Route.RunAsync,
    ["broadcast"] = Broadcast.RunAsync,
    ["deduplicate"] = Deduplicate.RunAsync,
    ["half_message"] = HalfMessage.RunAsync,
    ["outbox"] = Outbox.RunAsync,
};
if (args is not [var name, var bootstrap] || !recipes.TryGetValue(name, out var recipe))
{
    await Console.Error.WriteLineAsync($"Usage: Recipes {string.Join('|', recipes.Keys)} HOST:PORT");
    return 2;
}

using var cluster = new Cluster(bootstrap);
await recipe(cluster);
return 0;
