using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Protocol.ClientConnectionList;

namespace LogCluster.Admin.Nodes;

/// <summary>The client connections of all brokers, in every protocol. Immutable.</summary>
/// <param name="OmittedCount">The number of quiet connections that brokers have omitted.</param>
/// <param name="IsOwn">Whether the user may see only its own connections.</param>
public sealed record ClientSurvey(IReadOnlyList<(int Broker, ClientConnection Connection)> Connections, int OmittedCount, bool IsOwn)
{
    private const int TopicsMax = 3;

    /// <summary>Asks each broker that responds, and notes the others as gaps. Throws <see cref="AdminException"/>.</summary>
    public static async Task<ClientSurvey> ReadAsync(Cluster cluster, ClientFilter filter)
    {
        var brokers = (await new NodeClient(cluster).DescribeBrokersAsync()).Where(broker => broker is { Responds: true, IsFenced: false });
        var lists = await Task.WhenAll(brokers.Select(broker => AskAsync(broker.Info.Id)));
        return new(
            [.. lists.SelectMany(one => one.List.Connections.Where(filter.Matches).Select(connection => (one.Broker, connection)))],
            lists.Sum(one => one.List.OmittedCount),
            lists.Any(one => one.List.IsOwn)
        );

        async Task<(int Broker, ClientConnectionList List)> AskAsync(NodeId broker)
        {
            var result = await (await cluster.ConnectAsync(broker)).Rpc.CallAsync(RpcCalls.ListClients, new());
            if (result.Code == ErrorCode.UnsupportedVersion)
                throw new AdminException($"Broker {broker} does not report its clients. It runs Kafka or an older LogCluster.");
            result.Code.ThrowIfError($"The clients of broker {broker}", result.Error?.Message);
            return (broker.Value, result.Response!);
        }
    }

    /// <summary>Sums the connections of each client, and sorts the clients by throughput.</summary>
    public List<ClientLoad> ByClient() =>
        Summarize(
            Connections.GroupBy(one => (one.Connection.Protocol, one.Connection.User, NameOf(one.Connection), one.Connection.Host)),
            one => one.Host
        );

    /// <summary>Returns one entry per open connection, sorted by throughput.</summary>
    public List<ClientLoad> ByConnection() =>
        Summarize(Connections.Where(one => one.Connection.IsOpen).GroupBy(one => (one.Broker, one.Connection.Address)), one => one.Address);

    internal static string NameOf(ClientConnection connection) => connection.Name.Length > 0 ? connection.Name : connection.ClientId;

    private static List<ClientLoad> Summarize(
        IEnumerable<IEnumerable<(int Broker, ClientConnection Connection)>> groups,
        Func<ClientConnection, string> addressOf
    ) =>
        [
            .. from all in groups
            let own = all.Where(one => !one.Connection.IsForwarded).Select(one => one.Connection).ToList()
            where own.Count > 0
            let load = new ClientLoad(own[0].Protocol, own[0].User, NameOf(own[0]), own[0].ClientId, addressOf(own[0]))
            {
                Software = own.Max(one => one.Software)!,
                Brokers = [.. all.Where(one => !one.Connection.IsForwarded).Select(one => one.Broker).Distinct().Order()],
                ConnectionCount = own.Count(one => one.IsOpen),
                BytesIn = own.Sum(one => one.BytesIn),
                BytesOut = own.Sum(one => one.BytesOut),
                Requests = own.Sum(one => one.Requests),
                Errors = all.Sum(one => one.Connection.Errors),
                ThrottledShare = own.Max(one => one.ThrottledShare),
                Topics = MainTopics(all.SelectMany(one => one.Connection.Topics)),
            }
            orderby load.BytesIn + load.BytesOut descending
            select load,
        ];

    private static string[] MainTopics(IEnumerable<Topic> topics) =>
        [
            .. topics
                .GroupBy(topic => topic.Name, StringComparer.Ordinal)
                .OrderByDescending(same => same.Sum(topic => topic.Bytes))
                .Take(TopicsMax)
                .Select(same => same.Key),
        ];
}

/// <summary>Selects connections. A null property selects all.</summary>
/// <param name="Client">A client id, or the name that an AMQP or gRPC client has given itself.</param>
/// <param name="Address">A host, or HOST:PORT.</param>
public sealed record ClientFilter(string? User = null, string? Client = null, string? Address = null, string? Protocol = null)
{
    internal bool Matches(ClientConnection connection) =>
        (User is null || User == connection.User || User == $"User:{connection.User}")
        && (Client is null || Client == ClientSurvey.NameOf(connection))
        && (Address is null || Address == connection.Host || Address == connection.Address)
        && (Protocol is null || Protocol == connection.Protocol);
}

/// <summary>The load that a client or one connection has caused in the last seconds. Bytes, requests and errors are per second.</summary>
/// <param name="QuotaClientId">The client id that selects its quota. All clients of a protocol other than Kafka share one.</param>
public sealed record ClientLoad(string Protocol, string User, string Client, string QuotaClientId, string Address)
{
    public required string Software { get; init; }

    public required int[] Brokers { get; init; }

    /// <summary>The number of open connections; 0 for a client that has just left.</summary>
    public required int ConnectionCount { get; init; }

    public required double BytesIn { get; init; }

    public required double BytesOut { get; init; }

    public required double Requests { get; init; }

    public required double Errors { get; init; }

    /// <summary>The fraction of the time in which a quota paused its most throttled connection.</summary>
    public required double ThrottledShare { get; init; }

    public required string[] Topics { get; init; }
}
