using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>The protocol of a server: it cuts frames and handles them. For Kafka's protocol this is the API table.</summary>
public interface IRequestProcessor
{
    Framing Framing => Framing.Kafka;

    /// <summary>Completes when the next request may start.</summary>
    ValueTask ReadyAsync() => default;

    /// <summary>
    /// Whether this request comes from another node of the cluster. Asked for the first one of a connection beyond the limits.
    /// </summary>
    bool IsFromNode(PooledBuffer frame, Connection connection) => false;

    /// <summary>Whether a peer sends this request before authentication, so that it cannot show yet whether the peer is a node.</summary>
    bool PrecedesLogin(PooledBuffer frame) => false;

    /// <summary>Whether this request still runs when its peer has closed a connection that a quota has muted.</summary>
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
