using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Broker.Coordination;

/// <summary>Connections to other brokers for one purpose, opened when first needed. Thread-safe.</summary>
/// <param name="clientId">Names the purpose and this node.</param>
/// <param name="addressOf">Where this node reaches another broker; null when that is unknown.</param>
internal sealed class BrokerConnections(string clientId, Func<NodeId, PeerAddress?> addressOf, INetwork network, TimeProvider time)
    : IDisposable
{
    private readonly PeerClients<NodeId> _clients = new(network, clientId, time);

    /// <summary>Throws <see cref="IOException"/> if the broker does not respond in time.</summary>
    public Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(
        NodeId broker,
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan timeout
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var address = addressOf(broker) ?? throw new IOException($"The address of broker {broker} is unknown.");
        return _clients.For(broker).SendAsync(address, request, version, timeout);
    }

    public void Dispose() => _clients.Dispose();
}
