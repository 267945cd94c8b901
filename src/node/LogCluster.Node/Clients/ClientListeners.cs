using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Quotas;
using LogCluster.Node.Runtime;

namespace LogCluster.Node.Clients;

/// <summary>
/// Serves client connections for every protocol. It applies listener authentication, connection count and rate limits, the
/// <see cref="FencingGate"/> and request time quotas, and rejects clients while a disk is stalled. Thread-safe.
/// </summary>
public sealed class ClientListeners(NodeRuntime runtime, FencingGate gate, ClientQuotas quotas)
{
    private volatile ConnectionServer? _server;

    /// <summary>
    /// Creates the connection server; call it once. The caller adds listeners, whose names select TLS and SASL, and stops the server.
    /// </summary>
    public ConnectionServer Open(IClientProtocol protocol, ConnectionLimits limits) =>
        _server = runtime.Serve(new Guarded(protocol, gate, quotas), limits with { Rates = quotas });

    /// <summary>Opens a listener for an additional protocol, using the TLS settings and users of the named listener.</summary>
    /// <param name="clientId">The client id used for the quotas of all clients of this protocol.</param>
    public PeerAddress Listen(string name, PeerAddress address, ISessionProtocol protocol, string clientId) =>
        _server!.Listen(name, address, new GuardedSessions(protocol, clientId, gate, quotas));

    /// <inheritdoc cref="ConnectionServer.ListActivity"/>
    public List<ConnectionReport> ListActivity() => _server?.ListActivity() ?? [];

    /// <inheritdoc cref="ConnectionServer.Dismiss"/>
    public int Dismiss(IReadOnlySet<string> remotes) => _server?.Dismiss(remotes) ?? 0;

    /// <inheritdoc cref="ConnectionServer.Suspend"/>
    public void Suspend(string? reason) => _server?.Suspend(reason);

    /// <inheritdoc cref="ConnectionServer.ReviewLogins"/>
    public void ReviewLogins() => _server?.ReviewLogins();

    /// <inheritdoc cref="ConnectionServer.TryLendPlace"/>
    public IDisposable? TryLendPlace() => _server!.TryLendPlace();

    /// <summary>
    /// Assigns a gateway's upstream connection to the client that it serves. The caller has verified that the peer is a node.
    /// </summary>
    public void Forward(Connection connection, ForwardedClient client) =>
        _server!.Forward(connection, client, runtime.Budgets.FromGateways);

    private sealed class GuardedSessions(ISessionProtocol protocol, string clientId, FencingGate gate, ClientQuotas quotas)
        : ISessionProtocol
    {
        public Framing Framing => protocol.Framing;

        public int LoginFrameBytes => protocol.LoginFrameBytes;

        public string? ApplicationProtocol => protocol.ApplicationProtocol;

        public bool PrecedesLogin(PooledBuffer frame) => protocol.PrecedesLogin(frame);

        public IFrameSession Open(Connection connection)
        {
            (connection.Activity.Protocol, connection.Activity.ClientId) = (clientId, clientId);
            return new GuardedSession(protocol.Open(connection), connection, clientId, gate, quotas);
        }
    }

    private sealed class GuardedSession(
        IFrameSession session,
        Connection connection,
        string clientId,
        FencingGate gate,
        ClientQuotas quotas
    ) : IFrameSession
    {
        public async ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame)
        {
            await gate.PassAsync();
            var usage = connection.NeedsLogin ? null : quotas.BeginWork(new(connection.Caller, clientId, "a frame", connection));
            var handling = session.ReceiveAsync(frame);
            usage?.ChargeTime();
            await handling;
        }

        public void OnEnded() => session.OnEnded();
    }

    private sealed class Guarded(IClientProtocol protocol, FencingGate gate, ClientQuotas quotas) : IRequestProcessor
    {
        public Framing Framing => protocol.Framing;

        public ValueTask ReadyAsync() => gate.PassAsync();

        public bool IsFromNode(PooledBuffer frame, Connection connection) => protocol.IsFromNode(frame, connection);

        public bool PrecedesLogin(PooledBuffer frame) => protocol.PrecedesLogin(frame);

        public bool OutlastsClose(PooledBuffer frame) => protocol.OutlastsClose(frame);

        public RequestRun Start(PooledBuffer frame, Connection connection)
        {
            var usage = BeginRequest(frame, connection);
            var run = protocol.Start(frame, connection, usage);
            usage?.ChargeTime();
            return run;
        }

        private RequestUsage? BeginRequest(PooledBuffer frame, Connection connection)
        {
            // Before authentication, all clients have the same principal and would consume each other's quota.
            if (quotas.IsEmpty || (protocol.PrecedesLogin(frame) && connection.Caller.Principal == Principal.Anonymous))
                return null;

            var (clientId, isProduce) = protocol.Peek(frame, connection);
            return quotas.BeginRequest(new(connection.Origin, clientId, "a request", connection), isProduce);
        }
    }
}

/// <summary>A protocol for the clients of a broker. <see cref="ClientListeners"/> decides when its requests may start.</summary>
public interface IClientProtocol : IRequestProcessor
{
    /// <summary>Reads the request fields that select a quota. Never throws, even for a malformed frame.</summary>
    (string? ClientId, bool IsProduce) Peek(PooledBuffer frame, Connection connection);

    /// <summary>
    /// Starts a request. Only protocols that report a throttle time to their clients use <c>usage</c>, which is null without quotas.
    /// </summary>
    RequestRun Start(PooledBuffer frame, Connection connection, RequestUsage? usage) => Start(frame, connection);
}
