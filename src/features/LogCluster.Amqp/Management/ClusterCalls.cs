using System.Text.Json.Nodes;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>Serves the cluster-wide calls of the management API. Totals include only objects visible to the caller.</summary>
internal sealed class ClusterCalls(ApiCall call)
{
    public const string IdParameter = "internal_cluster_id";

    /// <summary>
    /// The RabbitMQ feature flags reported as enabled. Streams are unsupported, but NServiceBus requires their flag at startup, although it
    /// declares no stream.
    /// </summary>
    private static readonly string[] Features = ["implicit_default_bindings", "quorum_queue", "stream_queue"];

    public JsonObject Id => new() { ["name"] = IdParameter, ["value"] = $"{call.Node.Image.FindTopic(SystemTopic.AmqpTopology.Name)?.Id}" };

    public JsonObject User =>
        new()
        {
            ["name"] = ClientLogin.UserOf(call.Request.Caller),
            ["tags"] = call.Users.TagsOf(call.Request.Caller.Principal.Name) is [_, ..] tags
                ? tags.ToJson()
                : new JsonArray(
                    call.Permissions.Allows(AclOperation.Alter, Resource.Cluster) ? "administrator"
                    : call.Permissions.Allows(AclOperation.Describe, Resource.Cluster) ? "monitoring"
                    : "management"
                ),
        };

    public JsonObject Versions =>
        new()
        {
            ["rabbit_version"] = call.Node.Config.AmqpServerVersion,
            ["rabbitmq_version"] = call.Node.Config.AmqpServerVersion,
            ["product_name"] = call.Node.Config.AmqpServerProduct,
            ["product_version"] = call.Node.Config.AmqpServerVersion,
        };

    public async Task<JsonObject> OverviewAsync()
    {
        var node = call.Node;
        var queues = call.Visible<AmqpQueue>(host: null);
        var published = call.Survey.ExchangesAsync();
        var leaders = await call.Survey.LeadersAsync(queues);
        var connections = await new ConnectionCalls(call).VisibleAsync(host: null);
        var totals = new QueueTotals([.. leaders.SelectMany(ofQueue => ofQueue)]);
        var exchanges = await new ExchangeCalls(call).ListAsync(host: null);
        var facts = await published;
        var row = Versions;
        row["management_version"] = node.Config.AmqpServerVersion;
        row["cluster_name"] = ClientLogin.ClusterNameOf(node);
        row["node"] = ClientLogin.NameOf(node.Self);
        row["rates_mode"] = "basic";
        row["disable_stats"] = false;
        row["default_queue_type"] = node.Config.AmqpDefaultQueueType;
        row["quorum_queue_behavior"] = node.Config.AmqpQuorumQueueBehavior;
        row["user_management"] = call.Users.Obstacle ?? "on";
        row["message_stats"] = MessageStats.Of(
            exchanges.SelectMany(exchange => new ExchangeCalls(call).FactsOf(exchange, facts)),
            totals.Stats
        );
        row["queue_totals"] = totals.AddCounts([]);
        row["object_totals"] = new JsonObject
        {
            ["connections"] = connections.Count,
            ["channels"] = connections.Sum(connection => connection.Channels.Count),
            ["consumers"] = totals.Consumers,
            ["exchanges"] = exchanges.Count,
            ["queues"] = queues.Count,
        };
        row["exchange_types"] = ExchangeOperations
            .Types.Select(type => new JsonObject
            {
                ["name"] = type,
                ["description"] = type,
                ["enabled"] = true,
            })
            .ToJson();
        row["listeners"] = call
            .Request.Listeners.Select(listener => new JsonObject
            {
                ["node"] = ClientLogin.NameOf(node.Self),
                ["protocol"] = node.Runtime.Authentication.HasTls(listener.Name) ? "amqp/ssl" : "amqp",
                ["ip_address"] = listener.Address.Host,
                ["port"] = listener.Address.Port,
            })
            .ToJson();

        // Clients insist on these.
        row["erlang_version"] = "";
        row["contexts"] = new JsonArray();
        return row;
    }

    /// <summary>Handles a request to enable a feature flag. Changes nothing, because every listed flag is always enabled.</summary>
    public ManagementResponse EnableFeature(string name)
    {
        call.RequireOnCluster("feature flags", AclOperation.AlterConfigs);
        return Features.Contains(name, StringComparer.Ordinal)
            ? ManagementResponse.Done
            : throw AmqpException.Precondition($"LogCluster has no feature flag '{name}'");
    }

    public ManagementResponse ListFeatures() => call.Many(Features, name => new()
            {
                ["name"] = name,
                ["state"] = "enabled",
                ["stability"] = "required",
                ["provided_by"] = "rabbit",
            });
}
