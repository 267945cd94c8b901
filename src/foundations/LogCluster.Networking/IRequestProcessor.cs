using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>Defines a server's framing and handles its requests. For the Kafka protocol, the API table implements this interface.</summary>
public interface IRequestProcessor
{
    Framing Framing => Framing.Kafka;

    /// <summary>Completes when the next request may start.</summary>
    ValueTask ReadyAsync() => default;

    /// <summary>
    /// Returns whether a request comes from another cluster node. Called for the first request of a connection that exceeds the limits.
    /// </summary>
    bool IsFromNode(PooledBuffer frame, Connection connection) => false;

    /// <summary>Returns whether this request type precedes authentication, and therefore cannot identify the peer as a node.</summary>
    bool PrecedesLogin(PooledBuffer frame) => false;

    /// <summary>Returns whether a request must still run if the peer disconnects while the connection is throttled.</summary>
    bool OutlastsClose(PooledBuffer frame) => false;

    /// <summary>
    /// Starts a request and takes ownership of its frame. For an invalid frame, this call or one of the stages throws
    /// <see cref="InvalidFrameException"/>, which closes the connection.
    /// </summary>
    RequestRun Start(PooledBuffer frame, Connection connection);
}

/// <summary>
/// A running request with two stages. The next request of the connection starts when <see cref="Ordered"/> completes. The response may come
/// later; responses are sent in the order of the requests. A null response sends nothing (acks=0).
/// </summary>
public readonly record struct RequestRun(ValueTask Ordered, ValueTask<WireWriter?> Response);
