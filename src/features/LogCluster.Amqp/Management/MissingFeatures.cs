using System.Text.Json.Nodes;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the calls for unsupported RabbitMQ features: lists are empty, and changes are rejected with a reason. Tools read these lists
/// routinely, and would interpret a 404 as a deleted virtual host.
/// </summary>
internal static class MissingFeatures
{
    public static ManagementResponse Read(ApiCall call)
    {
        var (isList, host) = call.Path switch
        {
            ["federation-links" or "shovels" or "extensions" or "deprecated-features"] or ["deprecated-features", "used"] => (true, null),
            ["federation-links" or "shovels", var name] => (true, name),

            ["stream", "connections" or "publishers" or "consumers", .. var rest] when rest.Length <= 1 => (true, rest.FirstOrDefault()),
            _ => (false, (string?)null),
        };
        return isList && (host is null || call.HasHost(host)) ? call.Many<JsonObject>([], row => row)
            : call.Path is ["auth", "attempts", ..]
                ? throw Refusal("authentication counters: read the metric logcluster_login_failures_total")
            : ManagementResponse.Missing;
    }

    public static ManagementResponse Change(ApiCall call) =>
        call.Path switch
        {
            ["parameters", ..] => throw Refusal("shovels, federation or other components with parameters"),
            // The cluster balances its leaders by itself, so there is nothing to change.
            ["rebalance", "queues"] when call.Node.Config.AutoLeaderRebalanceEnable => ManagementResponse.Done,
            ["rebalance", "queues"] => throw Refusal("such call: use logctl rebalance"),
            _ => ManagementResponse.Error(405, "method_not_allowed", "LogCluster does not support this endpoint."),
        };

    private static AmqpException Refusal(string feature) => AmqpException.Precondition($"LogCluster has no {feature}");
}
