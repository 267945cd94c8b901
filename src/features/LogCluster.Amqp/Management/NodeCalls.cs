using System.Text.Json.Nodes;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Serves the node calls of the management API. Broker statistics require permission to describe the cluster, and are omitted for
/// unresponsive nodes.
/// </summary>
internal sealed class NodeCalls(ApiCall call)
{
    public async Task<ManagementResponse> ListAsync()
    {
        var surveys = await ResourcesAsync();
        return call.Many(call.Node.Image.Brokers.Values, broker => RowOf(broker, surveys));
    }

    public async Task<ManagementResponse> ReadAsync(string name) =>
        call.One(Find(name) is { } broker ? RowOf(broker, await ResourcesAsync()) : null);

    public async Task<ManagementResponse> ReadMemoryAsync(string name)
    {
        call.RequireOnCluster($"node '{name}'", AclOperation.Describe);
        if (Find(name) is not { } broker)
            return ManagementResponse.Missing;
        JsonNode memory = (await ResourcesAsync()).TryGetValue(broker.Id, out var survey)
            ? new JsonObject
            {
                ["strategy"] = "rss",
                ["total"] = new JsonObject { ["rss"] = survey.ResidentBytes },
            }
            : "not_available";
        return call.One(new() { ["memory"] = memory });
    }

    /// <summary>Serves RabbitMQ's legacy node health check for the named node, which may be remote.</summary>
    public ManagementResponse Check(string name) =>
        Find(name) is { } broker
            ? ManagementResponse.OfCheck(broker.IsFenced ? "The node is not running." : null)
            : ManagementResponse.Missing;

    private static JsonObject RowOf(BrokerImage broker, Dictionary<NodeId, SurveyResult> surveys)
    {
        var row = new JsonObject
        {
            ["name"] = ClientLogin.NameOf(broker.Id),
            ["type"] = "disc",
            ["running"] = !broker.IsFenced,
            // A node that is cut off is fenced instead of running on separately.
            ["partitions"] = new JsonArray(),
            ["being_drained"] = broker.IsInControlledShutdown,
        };
        if (surveys.TryGetValue(broker.Id, out var survey))
            row["mem_used"] = survey.ResidentBytes;
        if (survey?.Resources is not { } resources)
            return row;
        row["mem_limit"] = resources.MemoryBytesMax;
        row["mem_alarm"] = resources.HasMemoryAlarm;
        row["disk_free"] = resources.DiskFreeBytes;
        row["disk_free_limit"] = resources.DiskFreeBytesMin;
        row["disk_free_alarm"] = resources.HasDiskAlarm;
        row["fd_used"] = resources.OpenFiles;
        row["fd_total"] = resources.OpenFilesMax;
        row["uptime"] = resources.UptimeMs;
        return row;
    }

    /// <summary>
    /// Finds a broker by its name, or as rabbit@HOST, which Nagios checks construct themselves. HOST is an advertised host name or its
    /// first label. A single node matches any HOST, because it need not advertise one.
    /// </summary>
    private BrokerImage? Find(string name)
    {
        var brokers = call.Node.Image.Brokers.Values.ToList();
        if (name.Split('@') is not ["rabbit", var host])
            return brokers.Find(broker => ClientLogin.NameOf(broker.Id) == name);
        var matches = brokers.FindAll(broker => brokers.Count == 1 || broker.Endpoints.Any(IsOnHost));
        return matches is [var only] ? only : null;

        bool IsOnHost(BrokerEndpoint endpoint) => $"{endpoint.Host}.".StartsWith($"{host}.", StringComparison.OrdinalIgnoreCase);
    }

    private async Task<Dictionary<NodeId, SurveyResult>> ResourcesAsync() =>
        call.AllowsOnCluster(AclOperation.Describe) ? await call.Survey.ResourcesAsync() : [];
}
