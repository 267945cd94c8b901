using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Controllers;
using LogCluster.Node.Quotas;
using LogCluster.Node.Runtime;
using LogCluster.Security.Sasl;

namespace LogCluster.Node.Clients;

/// <summary>
/// Opens the server of each protocol for clients, with the guards of connections around it: the login of its listener, the rate of new
/// connections, the <see cref="FencingGate"/>, the quota of request time, and the refusal while a disk is stalled. Thread-safe.
/// </summary>
public sealed class ClientServers(NodeRuntime runtime, FencingGate gate, ClientQuotas quotas)
{
    private readonly Lock _lock = new();
    private readonly List<ConnectionServer> _servers = [];
    private string? _suspension;

    /// <summary>The caller adds listeners, whose names select TLS and SASL, and stops the server.</summary>
    public ConnectionServer Open(IClientProtocol protocol, ConnectionLimits limits)
    {
        var server = runtime.Serve(new Guarded(protocol, gate, quotas), limits with { Rates = quotas }, protocol.Logins);
        lock (_lock)
        {
            server.Suspend(_suspension);
            _servers.Add(server);
        }

        return server;
    }

    /// <inheritdoc cref="ConnectionServer.Suspend"/>
    public void Suspend(string? reason)
    {
        lock (_lock)
        {
            _suspension = reason;
            _servers.ForEach(server => server.Suspend(reason));
        }
    }

    /// <inheritdoc cref="ConnectionServer.ReviewLogins"/>
    public void ReviewLogins()
    {
        lock (_lock)
            _servers.ForEach(server => server.ReviewLogins());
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
            // Before their logins all clients have the same name, and would pay for each other.
            if (quotas.IsEmpty || (protocol.PrecedesLogin(frame) && connection.Caller.Principal == Principal.Anonymous))
                return null;
            var (clientId, isProduce) = protocol.Peek(frame, connection);
            return quotas.BeginRequest(new(connection.Caller, clientId, "a request", connection), isProduce);
        }
    }
}

/// <summary>A protocol for the clients of a broker. <see cref="ClientServers"/> decides when its requests may start.</summary>
public interface IClientProtocol : IRequestProcessor
{
    /// <summary>How its frames carry a login; null for the way of Kafka.</summary>
    ISaslFraming? Logins { get; }

    /// <summary>The facts about a request that select its quota. It never throws, whatever the frame has.</summary>
    (string? ClientId, bool IsProduce) Peek(PooledBuffer frame, Connection connection);

    /// <summary>Starts a request. Only a protocol that tells its clients how long to pause needs the usage; null without quotas.</summary>
    RequestRun Start(PooledBuffer frame, Connection connection, RequestUsage? usage) => Start(frame, connection);
}
