using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Protocols;

/// <summary>A wire protocol for the queue service. Thread-safe.</summary>
public interface IQueueProtocol
{
    /// <summary>The framing after the protocol header.</summary>
    Framing Framing { get; }

    /// <summary>Returns whether this protocol responds to a connection that begins with these eight bytes.</summary>
    bool Accepts(ReadOnlySpan<byte> header);

    /// <summary>
    /// Returns whether a frame is allowed before authentication. Must return false for other protocols' post-authentication frames.
    /// </summary>
    bool PrecedesLogin(ReadOnlySpan<byte> frame);

    IHandshake Begin(ClientLogin login);
}

/// <summary>
/// Handles a connection's handshake frames, from the protocol header until the connection opens. Called by the receive loop.
/// </summary>
public interface IHandshake
{
    /// <summary>
    /// Handles one handshake frame. Returns the connection after the last frame, and null before. An <see cref="IOException"/> rejects the
    /// client.
    /// </summary>
    Task<QueueConnection?> ReadAsync(ReadOnlyMemory<byte> frame);
}

/// <summary>Decodes the frames of an open connection, and posts them to its strand. Called by the receive loop.</summary>
public interface IFrameReader
{
    /// <summary>The deadline for the messages that are still arriving.</summary>
    ArrivalDeadline Deadline { get; }

    /// <summary>Handles a frame, which is valid until the call completes. An <see cref="AmqpException"/> closes the connection.</summary>
    ValueTask ReadAsync(ReadOnlyMemory<byte> frame);

    /// <summary>Drops the incomplete messages.</summary>
    void Clear();
}

/// <summary>Serves several protocols on one port. The first eight bytes of a connection select its protocol and framing.</summary>
internal sealed class ProtocolSelector(IQueueProtocol[] protocols, Func<Connection, ClientLogin> createLogin) : ISessionProtocol
{
    public Framing Framing { get; } = new HeaderFraming();

    public bool PrecedesLogin(PooledBuffer frame) => Array.Exists(protocols, protocol => protocol.PrecedesLogin(frame.Span));

    public IFrameSession Open(Connection connection) => new Receiver(protocols, createLogin(connection));

    private sealed class Receiver(IQueueProtocol[] protocols, ClientLogin login) : IFrameSession
    {
        private IHandshake? _handshake;
        private QueueConnection? _open;

        /// <summary>Whether an invalid frame was received. Later frames are dropped, because their boundaries are unreliable.</summary>
        private bool _isBroken;

        public async ValueTask ReceiveAsync(ReadOnlyMemory<byte> frame)
        {
            _open?.PostHeard();
            try
            {
                if (_open is null)
                    await ShakeHandsAsync(frame);
                else if (_isBroken)
                    await Task.Yield();
                else
                    await _open.Reader.ReadAsync(frame);
            }
            catch (AmqpException e) when (_open is not null)
            {
                _isBroken = true;
                _open.Reader.Clear();
                _open.PostClose(e);
            }
        }

        public void OnEnded()
        {
            login.StopDeadline();
            _open?.Reader.Clear();
            _open?.PostDisconnected();
        }

        private async Task ShakeHandsAsync(ReadOnlyMemory<byte> frame)
        {
            _open = await (_handshake ??= Select(frame)).ReadAsync(frame);
            if (_open is null)
                return;
            _handshake = null;
            await _open.PostOpenAsync();
        }

        private IHandshake Select(ReadOnlyMemory<byte> header)
        {
            // An OpenWire connection begins with a size, the type 1 and "ActiveMQ".
            if (header.Span.EndsWith("\u0001Act"u8))
                throw new InvalidFrameException("The client uses OpenWire, which is not supported. Use Qpid JMS with an amqp:// URL.");
            var protocol = protocols.First(candidate => candidate.Accepts(header.Span));
            login.Connection.UseFraming(protocol.Framing);
            return protocol.Begin(login);
        }
    }

    private sealed class HeaderFraming : Framing
    {
        public override int HeaderBytes => 8;

        public override int BodyBytesOf(ReadOnlySpan<byte> header) => 0;

        public override void Complete(WireWriter frame) { }
    }
}
