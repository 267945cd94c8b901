using LogCluster.Core.Buffers;

namespace LogCluster.Networking;

/// <summary>
/// A protocol in which both sides send when they like, such as AMQP. Its frames get no responses: a session pushes all that it sends. So
/// the connection continues reading while its peer does not read, is muted or is silent, and the session must bound these itself.
/// </summary>
public interface ISessionProtocol
{
    Framing Framing { get; }

    /// <summary>Whether a peer may send this frame before <see cref="Connection.LogInAsync"/> has admitted it.</summary>
    bool PrecedesLogin(PooledBuffer frame);

    /// <summary>Creates the session of a connection, after the TLS handshake and before the first frame.</summary>
    IFrameSession Open(Connection connection);
}

/// <summary>The state that an <see cref="ISessionProtocol"/> has for one connection. Called by the receiving loop.</summary>
public interface IFrameSession
{
    /// <summary>
    /// Handles a frame, whose bytes are valid until this completes. Only then is the next one read. An <see cref="IOException"/> ends the
    /// connection, after the frames that were pushed.
    /// </summary>
    ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame);

    /// <summary>Notifies the session that no more frames will arrive. Called once.</summary>
    void OnEnded();
}
