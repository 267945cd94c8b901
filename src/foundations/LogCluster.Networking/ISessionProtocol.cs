using LogCluster.Core.Buffers;

namespace LogCluster.Networking;

/// <summary>
/// A protocol, such as AMQP, in which either side may send at any time. The session pushes all outgoing frames instead of returning
/// responses. The connection keeps reading even if the peer is stalled, throttled or idle, so the session must enforce those limits itself.
/// </summary>
public interface ISessionProtocol
{
    Framing Framing { get; }

    /// <summary>The frame size to allow before authentication, if any request can carry the credentials; otherwise 0.</summary>
    int LoginFrameBytes => 0;

    /// <summary>The protocol id that a TLS handshake negotiates (ALPN); null for none.</summary>
    string? ApplicationProtocol => null;

    /// <summary>Whether a peer may send this frame before <see cref="Connection.LogInAsync"/> has admitted it.</summary>
    bool PrecedesLogin(PooledBuffer frame);

    /// <summary>Creates the session of a connection, after the TLS handshake and before the first frame.</summary>
    IFrameSession Open(Connection connection);
}

/// <summary>The state that an <see cref="ISessionProtocol"/> has for one connection. Called by the receiving loop.</summary>
public interface IFrameSession
{
    /// <summary>
    /// Handles one frame. The bytes stay valid, and no further frame is read, until the task completes. An <see cref="IOException"/> closes
    /// the connection after the pushed frames are sent.
    /// </summary>
    ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame);

    /// <summary>Notifies the session that no more frames will arrive. Called once.</summary>
    void OnEnded();
}
