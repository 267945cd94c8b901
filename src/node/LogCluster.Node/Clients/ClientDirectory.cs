using System.Diagnostics.Metrics;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.Node.Clients;

/// <summary>Reports this broker's clients of all protocols to operators and metrics. Other nodes are no clients. Thread-safe.</summary>
public sealed class ClientDirectory(ClientListeners listeners, Authorizer authorizer)
{
    private const int ListedMax = 10_000;
    private const int TopClientsMax = 10;

    /// <summary>Clients choose their names, so a report shortens them.</summary>
    private const int TextLengthMax = 200;

    /// <summary>Lists all client connections for a caller that may describe the cluster, and otherwise its own.</summary>
    public ClientConnectionList List(Caller caller, Access access)
    {
        var isOwn = !access.Allows(AclOperation.Describe, Resource.Cluster);
        var visible = Connections().Where(one => !isOwn || one.Caller.Principal == caller.Principal).Select(Describe).ToList();
        List<ClientConnectionList.ClientConnection> listed =
        [
            .. visible.OrderByDescending(one => one.BytesIn + one.BytesOut).Take(ListedMax),
        ];
        listed.ForEach(one => one.Topics.RemoveAll(topic => !access.Allows(AclOperation.Describe, Resource.Topic(topic.Name))));
        return new()
        {
            Connections = listed,
            OmittedCount = visible.Count - listed.Count,
            IsOwn = isOwn,
        };
    }

    /// <summary>Adds the gauges of the busiest clients. Their number is limited, because clients choose their labels.</summary>
    public void Observe(Meter meter)
    {
        meter.CreateObservableGauge(
            "logcluster.clients.top.throughput",
            () => Top(rates => rates.BytesIn + rates.BytesOut),
            null,
            "Bytes/s in and out of the ten busiest clients."
        );
        meter.CreateObservableGauge(
            "logcluster.clients.top.requests",
            () => Top(rates => rates.Requests),
            null,
            "Requests/s of the ten clients with the most."
        );
    }

    private static string Shorten(string? text) => text?.Length > TextLengthMax ? text[..TextLengthMax] : text ?? "";

    private static ClientConnectionList.ClientConnection Describe(ConnectionReport connection)
    {
        var (activity, rates) = (connection.Activity, connection.Rates);
        return new()
        {
            Protocol = activity.Protocol,
            User = connection.Caller.Principal.Name,
            ClientId = Shorten(activity.ClientId),
            Name = Shorten(activity.Name),
            Software = Shorten(activity.Software),
            Host = connection.Caller.Host,
            Address = $"{connection.Remote}",
            IsOpen = connection.IsOpen,
            IsForwarded = connection.IsForwarded,
            BytesIn = rates.BytesIn,
            BytesOut = rates.BytesOut,
            Requests = rates.Requests,
            Errors = rates.Errors,
            ThrottledShare = rates.ThrottledShare,
            Topics = activity.Topics.ConvertAll(topic => new ClientConnectionList.Topic { Name = topic.Name, Bytes = topic.Bytes }),
        };
    }

    private IEnumerable<ConnectionReport> Connections() =>
        listeners
            .ListActivity()
            .Where(one => !NodeClientIds.Contains(one.Activity.ClientId) || !new Access(authorizer, one.Caller, "a client list").IsNode);

    private IEnumerable<Measurement<double>> Top(Func<ActivityRates, double> measure) =>
        Connections()
            .Where(one => !one.IsForwarded)
            .AggregateBy(
                one => (User: one.Caller.Principal.Name, Client: Shorten(one.Activity.Name ?? one.Activity.ClientId)),
                seed: 0.0,
                (sum, one) => sum + measure(one.Rates)
            )
            .Where(client => client.Value > 0)
            .OrderByDescending(client => client.Value)
            .Take(TopClientsMax)
            .Select(client => new Measurement<double>(client.Value, new("user", client.Key.User), new("client", client.Key.Client)));
}
