using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Quotas;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// The broker side of an <see cref="UpstreamConnection"/>. It runs the usual handlers on behalf of the gateway's client. Used by the
/// connection's receiving loop.
/// </summary>
internal sealed class ForwardedConnection(GatewayNode node, Connection connection, ForwardedClient client)
{
    private readonly FetchSequencer _turn = new(node, connection, router: null);

    /// <summary>
    /// Handles the handshake in which a gateway identifies its client. It requires CLUSTER_ACTION and the inter-broker listener, and is
    /// accepted once per connection.
    /// </summary>
    public static WireWriter Greet(GatewayNode node, Connection connection, RequestHeader header, ApiVersionsRequest.ForwardedClient named)
    {
        var error = Accept(node, connection, named);
        var frame = Frame.Begin();
        ResponseHeader.Write(frame, ApiKey.ApiVersions, header.RequestApiVersion, header.CorrelationId);
        new ApiVersionsResponse { ErrorCode = error, TookClient = error == ErrorCode.None }.Write(frame, header.RequestApiVersion);
        return frame;
    }

    /// <summary>Starts a forwarded request or handles a gateway signal. Takes ownership of the frame.</summary>
    /// <param name="versions">The decoded request if the frame is ApiVersions, which carries gateway signals; otherwise null.</param>
    public RequestRun Start(PooledBuffer frame, ApiVersionsRequest? versions, RequestUsage? usage)
    {
        Invariant.Check(ReferenceEquals(connection.Forwarded, client));
        if (!IsNode(node, connection))
        {
            frame.Dispose();
            throw new InvalidFrameException($"{connection.Caller.Principal} has lost CLUSTER_ACTION, which it needs to forward requests.");
        }

        if (versions is not null && (client.IsSplit || versions.HasClientLeft))
        {
            frame.Dispose();
            if (versions.HasClientLeft)
                connection.OnClientLeft();
            else
                _turn.CompleteFetchNow();
            return default;
        }

        return client.IsSplit ? _turn.Start(frame, usage) : node.Table.Start(frame, connection, client.Caller, usage);
    }

    public static bool MayForward(GatewayNode node, Connection connection) =>
        connection.Listener == node.Settings.InterBrokerListener && !connection.NeedsLogin && IsNode(node, connection);

    private static ErrorCode Accept(GatewayNode node, Connection connection, ApiVersionsRequest.ForwardedClient named)
    {
        if (!MayForward(node, connection))
            return ErrorCode.ClusterAuthorizationFailed;
        if ((named.ClusterId, named.NodeId) != (node.ClusterId, node.Self.Value))
            return ErrorCode.RebootstrapRequired;
        if (connection.Forwarded is not null || Caller.TryParse(named.Caller) is not { } caller)
            return ErrorCode.InvalidRequest;
        var client = new ForwardedClient(caller with { IsTokenAuthenticated = named.IsTokenAuthenticated }, named.IsSplit);
        node.Listeners.Forward(connection, client);
        connection.ProtocolState = new ForwardedConnection(node, connection, client);
        return ErrorCode.None;
    }

    private static bool IsNode(GatewayNode node, Connection connection) =>
        new Access(node.Table.Authorizer, connection.Caller, "a forwarded client").Check(AclOperation.ClusterAction, Resource.Cluster)
            is null;
}
