using System.Text.Json.Nodes;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Management;

/// <summary>
/// The calls for features of RabbitMQ that we lack. Tools read them along with all else, and take a 404 for a deleted virtual host. So a
/// list of such things is empty, and a change is refused with the reason.
/// </summary>
internal static class MissingFeatures
{
    public static ManagementResponse Read(ApiCall call)
    {
        var (isList, host) = call.Path switch
        {
            ["vhost-limits" or "operator-policies" or "federation-links" or "shovels" or "topic-permissions"] => (true, null),
            ["vhost-limits" or "operator-policies" or "federation-links" or "shovels", var name] => (true, name),
            ["parameters" or "user-limits" or "extensions" or "deprecated-features"] => (true, null),
            ["parameters" or "user-limits", _] or ["deprecated-features", "used"] or ["users", _, "topic-permissions"] => (true, null),
            ["parameters", _, var name] => (true, name),
            ["vhosts", var name, "topic-permissions"] => (true, name),
            ["stream", "connections" or "publishers" or "consumers", .. var rest] when rest.Length <= 1 => (true, rest.FirstOrDefault()),
            _ => (false, (string?)null),
        };
        return isList && (host is null || call.HasHost(host)) ? call.Many<JsonObject>([], row => row)
            : call.Path is ["auth", "attempts", ..] ? throw Refusal("counts of logins: read the metric logcluster_login_failures_total")
            : ManagementResponse.Missing;
    }

    public static ManagementResponse Change(ApiCall call) =>
        call.Path switch
        {
            ["vhost-limits" or "user-limits", ..] => throw Refusal("such limits: use logctl quotas and logctl tenants"),
            ["operator-policies", ..] => throw Refusal("operator policies: use a policy"),
            ["parameters", ..] => throw Refusal("shovels, federation or other components with parameters"),
            ["global-parameters" or "cluster-name", ..] => throw Refusal("global parameters that can change"),
            ["topic-permissions", ..] => throw Refusal("permissions by routing key"),
            ["rebalance", "queues"] => throw Refusal("such call: the cluster balances its leaders by itself"),
            ["vhosts", _, "deletion", "protection"] => throw Refusal("protection from deletion: withhold ALTER_CONFIGS on the cluster"),
            _ => ManagementResponse.Error(405, "method_not_allowed", "LogCluster does not serve this call."),
        };

    private static AmqpException Refusal(string feature) => AmqpException.Precondition($"LogCluster has no {feature}");
}
