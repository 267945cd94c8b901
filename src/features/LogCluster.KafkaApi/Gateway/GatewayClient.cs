using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.KafkaApi.Requests;
using LogCluster.Networking;
using LogCluster.Node.Quotas;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// The state of one client connection to a gateway listener. <see cref="RouteTable"/> splits its requests. An admin tool may instead select
/// one broker first; its requests are then forwarded whole, and responses show the real brokers.
/// </summary>
internal sealed class GatewayClient : IRequestRouter
{
    private readonly Connection _connection;
    private readonly FetchSequencer _turn;

    /// <summary>The broker that an admin tool has selected; null for other clients.</summary>
    private NodeId? _named;
    private bool _hasBegun;
    private int _rotation;

    public GatewayClient(GatewayNode node, Connection connection)
    {
        Invariant.Check(connection.Forwarded is null);
        (Node, _connection) = (node, connection);
        _turn = new(node, connection, this);
        Links = new(node, connection);
        Allowance = new(connection, node.Time);
        Barrier = new(connection, node.Time);
        connection.YieldsMemoryEarly = true;
        RunAsync().OnFailure(node.Report);
    }

    public GatewayNode Node { get; }

    public UpstreamConnections Links { get; }

    public FetchAllowance Allowance { get; }

    public BatchOrder Order { get; } = new();

    public RetryBarrier Barrier { get; }

    /// <summary>The share sessions that this connection opened. Used by one request at a time.</summary>
    public Dictionary<(string? GroupId, string? MemberId), SplitShareSession> Shares { get; } = [];

    /// <summary>Rotates a list one step further on each call, so that each broker of a fetch is served first in turn.</summary>
    public List<T> Rotate<T>(List<T> parts)
    {
        _rotation = (_rotation + 1) % Math.Max(parts.Count, 1);
        return [.. parts.Skip(_rotation), .. parts.Take(_rotation)];
    }

    /// <summary>Starts a client request. Takes ownership of the frame.</summary>
    /// <param name="versions">The decoded frame if it is an ApiVersions request.</param>
    public RequestRun Start(PooledBuffer frame, ApiVersionsRequest? versions, RequestUsage? usage)
    {
        if (versions is { WantsNodes: true } && !_hasBegun)
            _named ??= versions.WantedNode < 0 ? Node.Self : new(versions.WantedNode);
        _hasBegun |= !Node.Table.PrecedesLogin(frame);
        if (_named is null)
            return _turn.Start(frame, usage);
        Links.IsSplit = false;
        var isFetch = frame.Span is [0, (byte)ApiKey.Fetch, ..];
        var run = Node.Table.Start(frame, _connection, _connection.Caller, usage, new(this, IsSplit: false));
        // Forwarded records are in memory, so a tool that does not read must not have many fetches in progress.
        return isFetch ? new(ApiTable.EndOf(run.Response), run.Response) : run;
    }

    public async ValueTask<WireWriter?> RespondAsync<TRequest, TResponse>(
        ApiHandler<TRequest, TResponse> handler,
        TRequest request,
        RequestContext context
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        using var call = new SplitCall<TRequest, TResponse>(this, handler, request, context);
        if (request is ApiVersionsRequest versions)
        {
            versions.HasClientLeft = false;
            if (versions.NodeId == GatewaySettings.BrokerId)
                versions.NodeId = Node.Self.Value;
        }

        if (await (_named is { } broker ? PassAsync(call, broker) : RouteTable.RunAsync(call)) is not { } response)
            return null;
        new ClusterView(Node.Advertised, context, showsNodes: _named is not null).Apply(response);
        if (response is MetadataResponse given && _named is null)
            Node.Table.Stranded?.OnMetadata(given, context, leadsRequestedPartition: _ => true);
        await call.WaitForMemoryAsync();
        return context.Write(response, context.Version);
    }

    private async Task<TResponse?> PassAsync<TRequest, TResponse>(SplitCall<TRequest, TResponse> call, NodeId broker)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        if (broker == Node.Self || _connection.NeedsLogin || TRequest.Key is ApiKey.SaslHandshake or ApiKey.SaslAuthenticate)
            return await call.ServeHereAsync(call.Request);
        if (call.Request is FetchRequest fetch)
            fetch.MaxBytes = call.LimitBytes(fetch.MaxBytes);
        else if (call.Request is ShareFetchRequest shareFetch)
            shareFetch.MaxBytes = call.LimitBytes(shareFetch.MaxBytes);
        var link = Links.To(broker);
        var part = new Part<TRequest, TResponse>(link, call.Request);
        await call.SendAsync([part]);
        if (part.Response is not null || !link.IsBroken)
            return part.Response;
        _connection.Dismiss();
        return null;
    }

    private async Task RunAsync()
    {
        Node.Metrics?.Connections.Add(1);
        await Links.RunAsync();
        Node.Metrics?.Connections.Add(-1);
        if (Barrier.MustDisconnect)
            Node.Metrics?.Disconnects.Add(1);
        _turn.CompleteFetchNow();
    }
}
