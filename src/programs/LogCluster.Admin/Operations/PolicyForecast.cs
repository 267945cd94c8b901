using System.Globalization;
using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Rules.Patterns;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Predicts which messages a change of AMQP policies removes. It finds each queue's policy before and after the change, because editing or
/// deleting one policy can activate another.
/// </summary>
internal static class PolicyForecast
{
    /// <summary>A node rejects a pattern that requires more steps for a name, so an aborted match counts as a match.</summary>
    private const long StepsMax = 1_000_000;

    private static readonly string[] LimitKeys = ["max-length", "max-length-bytes", "message-ttl", "expires"];

    /// <summary>Returns a warning for each limit that would remove messages.</summary>
    /// <param name="before">The policies of the queues' virtual host, either the regular or the operator policies.</param>
    public static IEnumerable<PlanWarning> Of(List<AmqpQueueRow> queues, List<Policy> before, List<Policy> after) =>
        (
            from queue in queues
            where queue.Figures.Ready != 0
            let definitions = (Old: DefinitionOf(before, queue), New: DefinitionOf(after, queue))
            where !JsonNode.DeepEquals(definitions.Old, definitions.New)
            from key in LimitKeys
            select (Key: key, Queue: queue.Name, Count: CountRemoved(queue, key, definitions.Old, definitions.New))
        )
            .Where(removal => removal.Count != 0)
            .GroupBy(removal => removal.Key, StringComparer.Ordinal)
            .Select(removals => new PlanWarning.PolicyRemoves(
                removals.Key,
                removals.Aggregate((long?)0, (sum, one) => sum + one.Count),
                [.. removals.Select(one => one.Queue)]
            ));

    private static JsonObject? DefinitionOf(List<Policy> policies, AmqpQueueRow queue) =>
        policies
            .Where(policy => policy.ApplyTo is "all" or "queues" || policy.ApplyTo == $"{queue.Type}_queues")
            .Where(policy => policy.Pattern.Match(queue.Name, StepsMax) != RegexResult.NoMatch)
            .OrderByDescending(policy => policy.Priority)
            .ThenBy(policy => policy.Name, StringComparer.Ordinal)
            .FirstOrDefault()
            ?.Definition;

    /// <summary>Returns an upper bound of the messages that one limit removes; null if the queue reports no figures.</summary>
    private static long? CountRemoved(AmqpQueueRow queue, string key, JsonObject? before, JsonObject? after)
    {
        if (LimitOf(after) is not { } limit)
            return 0;
        var (figures, isStricter) = (queue.Figures, limit < (LimitOf(before) ?? long.MaxValue));
        // An argument takes precedence over a policy.
        var overflow = Array.Find(queue.Arguments, pair => pair.StartsWith("x-overflow=", StringComparison.Ordinal))
            ?? $"{after!["overflow"]}";
        return key switch
        {
            "message-ttl" => isStricter ? figures.Ready : 0,
            "expires" => isStricter && figures.Consumers is (null or 0) ? figures.Ready : 0,
            _ when overflow.Contains("reject-publish", StringComparison.Ordinal) => 0,
            "max-length" => figures.Ready <= limit ? 0 : figures.Ready - limit,
            _ => figures.Bytes <= limit ? 0 : figures.Ready,
        };

        long? LimitOf(JsonObject? definition) =>
            long.TryParse($"{definition?[key]}", CultureInfo.InvariantCulture, out var number) ? number : null;
    }

    public sealed record Policy(string Name, BoundedRegex Pattern, string ApplyTo, long Priority, JsonObject Definition);
}
