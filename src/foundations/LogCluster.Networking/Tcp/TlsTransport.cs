using System.Net.Security;
using System.Runtime.CompilerServices;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Runs TLS over a socket. It waits with zero-byte reads, so idle connections hold no buffer. Waits use the pooling async method builder,
/// because an ordinary task would move <see cref="SslStream"/> from the event loop to the thread pool.
/// </summary>
internal sealed class TlsTransport : IByteTransport
{
    public const int AlertRecord = 21;
    public const int HandshakeRecord = 22;

    /// <summary>The maximum size of one read or write: four TLS records. A sender sees its progress in these steps.</summary>
    private const int PieceBytes = 64 * 1024;

    private readonly ISocketTransport _socket;
    private readonly SslStream _tls;

    /// <summary>Completes when there are decrypted bytes, or no more will come.</summary>
    private ValueTask<bool>? _arrival;
    private Exception? _failure;

    /// <summary>
    /// The server's address until its first byte arrives. In TLS 1.3, a server can reject a client after the client finishes its handshake.
    /// </summary>
    private PeerAddress? _undecided;

    private TlsTransport(ISocketTransport socket, SslStream tls, PeerAddress? server)
    {
        (_socket, _tls, _undecided) = (socket, tls, server);
        using var shown = tls.RemoteCertificate;
        Certificate = PeerCertificate.Of(shown);
    }

    public PeerCertificate? Certificate { get; }

    /// <summary>
    /// Performs the TLS handshake outside the event loop. Disposing the socket aborts the handshake. Throws <see cref="IOException"/>.
    /// </summary>
    public static Task<TlsTransport> OpenAsync(ISocketTransport socket, TlsHandshake handshake, PeerAddress remote) =>
        Task.Run(async () =>
        {
            var stream = new SocketStream(socket) { IsOfStranger = handshake.IsServer };
            var tls = new SslStream(stream);
            try
            {
                if (handshake.IsServer)
                    await stream.ExpectHelloAsync();
                await handshake.RunAsync(tls);
                stream.IsOfStranger = false;
                return new TlsTransport(socket, tls, handshake.IsUndecided() ? remote : null);
            }
            catch (Exception e)
            {
                await tls.DisposeAsync();
                if (e is ObjectDisposedException)
                    throw new IOException($"The TLS handshake with {remote} timed out.", e);
                throw;
            }
        });

    public int Receive(Span<byte> destination)
    {
#pragma warning disable CA2012 // Consumed once: below, or by the wait, which replaces it.
        var arrival = _arrival ??= ArriveAsync();
#pragma warning restore CA2012
        if (!arrival.IsCompleted)
            return IByteTransport.NotReady;
        _arrival = null;
        if (!arrival.Result)
            throw Explain(_failure);
        var count = _tls.Read(destination[..Math.Min(destination.Length, PieceBytes)]);
        if (count == 0 && _undecided is not null)
            throw Explain(null);
        _undecided = null;
        return count;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask WaitToReceiveAsync() => _arrival = new ValueTask<bool>(await (_arrival ?? ArriveAsync()));

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<bool> ArriveAsync()
    {
        try
        {
            _ = await _tls.ReadAsync(Memory<byte>.Empty).ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is IOException or InvalidOperationException)
        {
            _failure = e;
            return false;
        }
    }

    public async ValueTask<int> SendAsync(ReadOnlyMemory<byte> bytes, bool hasMore)
    {
        var count = Math.Min(bytes.Length, PieceBytes);
        try
        {
            await _tls.WriteAsync(bytes[..count]);
            return count;
        }
        catch (Exception e) when (e is IOException or InvalidOperationException)
        {
            throw Explain(e);
        }
    }

    private IOException Explain(Exception? cause) =>
        _undecided is { } server
            ? new LoginException(
                $"{server} closed the connection after the TLS handshake; see its log for the reason. It may be too busy, or it "
                    + "may require a client certificate that it trusts (ssl.keystore.location).",
                cause
            )
            : new IOException($"The TLS connection broke: {cause?.GetBaseException().Message}", cause);

    public void Dispose()
    {
        _socket.Dispose();
        _tls.Dispose();
    }

    private sealed class SocketStream(ISocketTransport socket) : DuplexStream
    {
        private readonly ReadAhead _receiver = new(socket, PieceBytes);

        /// <summary>Whether the peer is unauthenticated, so that reads continue on the <see cref="LoginThreads"/>.</summary>
        public bool IsOfStranger { get; set; }

        public async Task ExpectHelloAsync()
        {
            _ = await ReadAsync(Memory<byte>.Empty);
            if (_receiver.IsEmpty)
                throw new IOException("The peer only probed the port.");
            if (_receiver.Left[0] == HandshakeRecord)
                return;
            // The fatal alert unexpected_message, by which clients recognise their mistake.
            await WriteAsync(new byte[] { AlertRecord, 3, 3, 0, 2, 2, 10 });
            throw new LoginException("The client does not use TLS: set its security.protocol to SSL or SASL_SSL.");
        }

        /// <summary>
        /// Always reports end of stream. <c>SslStream</c> reads synchronously only after a completed wait, and then lacks bytes only if the
        /// connection has closed.
        /// </summary>
        public override int Read(byte[] buffer, int offset, int count) => 0;

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            while (_receiver.IsEmpty)
            {
                await socket.WaitToReceiveAsync();
                if (IsOfStranger)
                    await LoginThreads.EnterAsync();
                var received = _receiver.Fill();
                if (received == 0)
                    return 0;
            }

            return _receiver.Receive(buffer.Span);
        }

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
        public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            while (buffer.Length > 0)
                buffer = buffer[await socket.SendAsync(buffer, hasMore: false)..];
        }
    }
}
