using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Amqp.Management;

/// <summary>Builds the <c>message_stats</c> of the management API: the total and the rate of each event, summed over all nodes.</summary>
internal static class MessageStats
{
    public static JsonObject Of(IEnumerable<SurveyResult.LeaderFacts> leaders) =>
        Add<QueueEvent>([], [.. leaders.Select(leader => (leader.Totals, leader.Rates))]);

    /// <summary>Returns the statistics of exchanges.</summary>
    /// <param name="stats">The object to extend; null for a new one.</param>
    public static JsonObject Of(IEnumerable<SurveyResult.ExchangeFacts> exchanges, JsonObject? stats = null) =>
        Add<ExchangeEvent>(stats ?? [], [.. exchanges.Select(exchange => (exchange.Totals, exchange.Rates))]);

    private static JsonObject Add<TEvent>(JsonObject stats, List<(List<long> Totals, List<double> Rates)> meters)
        where TEvent : struct, Enum
    {
        foreach (var (kind, name) in Enum.GetNames<TEvent>().Select(JsonNamingPolicy.SnakeCaseLower.ConvertName).Index())
        {
            stats[name] = meters.Sum(meter => meter.Totals.ElementAtOrDefault(kind));
            stats[$"{name}_details"] = new JsonObject
            {
                ["rate"] = Math.Round(meters.Sum(meter => meter.Rates.ElementAtOrDefault(kind)), 1),
            };
        }

        return stats;
    }
}
