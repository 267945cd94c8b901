using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Clients;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Quotas;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Dispatches a broker's requests by connection type: <see cref="GatewayClient"/> for gateway listeners, <see cref="ForwardedConnection"/>
/// for other nodes' gateways, and the API table otherwise. Thread-safe.
/// </summary>
public sealed class GatewayProtocol(GatewayNode node) : IClientProtocol
{
    /// <summary>The state of a direct connection whose client has named its software (KIP-511), which kafkajs never does.</summary>
    private static readonly object NamedSoftware = new();

    private readonly ApiTable _table = node.Table;

    /// <summary>The APIs that have a route. Any other API closes the client's connection.</summary>
    public static IEnumerable<ApiKey> RoutedApis => RouteTable.Keys;

    public (string? ClientId, bool IsProduce) Peek(PooledBuffer frame, Connection connection) => _table.Peek(frame, connection);

    /// <summary>
    /// Checks whether a frame comes from a cluster node. A gateway handshake qualifies, because all upstream connections of a gateway share
    /// one address.
    /// </summary>
    public bool IsFromNode(PooledBuffer frame, Connection connection) =>
        !node.Settings.Gateway.Includes(connection.Listener)
        && (
            _table.IsFromNode(frame, connection)
            || (ReadApiVersions(frame) is { Request.Forwards: not null } && ForwardedConnection.MayForward(node, connection))
        );

    public bool PrecedesLogin(PooledBuffer frame) => _table.PrecedesLogin(frame);

    public bool OutlastsClose(PooledBuffer frame) => _table.OutlastsClose(frame);

    public RequestRun Start(PooledBuffer frame, Connection connection) => Start(frame, connection, usage: null);

    public RequestRun Start(PooledBuffer frame, Connection connection, RequestUsage? usage)
    {
        if (connection.ProtocolState is null && node.Settings.Gateway.Includes(connection.Listener))
            connection.ProtocolState = new GatewayClient(node, connection);
        var versions = ReadApiVersions(frame);
        if (versions is { Request.Forwards: { } client, Header: var header })
        {
            frame.Dispose();
            return new(default, new(ForwardedConnection.Greet(node, connection, header, client)));
        }

        if (versions is { Request: { ClientSoftwareName.Length: > 0 } named })
        {
            connection.ProtocolState ??= NamedSoftware;
            connection.Activity.Software = $"{named.ClientSoftwareName} {named.ClientSoftwareVersion}";
        }

        return connection.ProtocolState switch
        {
            GatewayClient gateway => gateway.Start(frame, versions?.Request, usage),
            ForwardedConnection forwarded => forwarded.Start(frame, versions?.Request, usage),
            _ => _table.Start(frame, connection, usage),
        };
    }

    /// <summary>Decodes an ApiVersions request. Returns null for other APIs and for invalid requests.</summary>
    private (RequestHeader Header, ApiVersionsRequest Request)? ReadApiVersions(PooledBuffer frame)
    {
        if (frame.Span is not [0, (byte)ApiKey.ApiVersions, ..])
            return null;
        var reader = new WireReader(frame.Memory) { EntriesMax = _table.EntriesMax };
        var header = RequestHeader.Read(ref reader);
        if (reader.Failed || !ApiVersions.Get(ApiKey.ApiVersions).Supports(header.RequestApiVersion))
            return null;
        var request = ApiVersionsRequest.Read(ref reader, header.RequestApiVersion);
        return reader.Failed ? null : (header, request);
    }
}

/// <summary>The node services and shared state that the gateway uses. Thread-safe.</summary>
public sealed record GatewayNode(
    ApiTable Table,
    NodeRuntime Runtime,
    NodeSettings Settings,
    string ClusterId,
    MetadataCache Metadata,
    AdvertisedListeners Advertised,
    ClientListeners Listeners,
    ClientQuotas Quotas,
    FencingGate Gate,
    LiveConfig Config,
    GatewayMetrics? Metrics,
    GatewayFailpoints Failpoints
)
{
    /// <summary>The locks that permit a request to exceed the memory budget. Their fixed number bounds the excess.</summary>
    private readonly AsyncLock[] _overdraftTurns = [new(), new(), new(), new()];

    private readonly ConcurrentDictionary<NodeId, BrokerWatch> _watches = new();

    internal NodeId Self => Settings.Self;

    internal TimeProvider Time => Runtime.Time;

    internal ILogger Log => Runtime.Logging.Of(LogArea.Network);

    internal AsyncLock OverdraftTurnOf(Principal user) => _overdraftTurns[KeyPartitioner.PartitionOf(user.Name, _overdraftTurns.Length)];

    /// <summary>Returns the liveness monitor for a broker's current registration; null if the broker is not registered.</summary>
    internal BrokerWatch? WatchOf(NodeId id) =>
        Metadata.Current.Brokers.TryGetValue(id, out var broker)
            ? _watches.AddOrUpdate(id, _ => new(this, broker), (_, known) => known.Broker.Epoch == broker.Epoch ? known : new(this, broker))
            : null;

    internal void Report(Exception failure) => Runtime.Failures.Report(FailureDomain.Request, "through the gateway", failure);
}
