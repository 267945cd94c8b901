using System.Net.Sockets;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking.Tcp;

/// <summary>Sends and receives frames over a TCP socket. Each frame body is received into one contiguous buffer.</summary>
internal sealed class TcpFrameChannel : IFrameChannel
{
    /// <summary>
    /// The maximum initial buffer size, which fits most frames. It prevents a peer from reserving memory just by announcing a large frame.
    /// </summary>
    private const int FirstPieceBytes = 128 * 1024;

    /// <summary>
    /// The factor by which a full receive buffer grows. Copying then costs a sixteenth of the frame, and a client holds at most sixteen
    /// times what it sent.
    /// </summary>
    private const int GrowthFactor = 16;

    /// <summary>
    /// The size up to which a connection's first request bypasses the budget. Brokers can then identify themselves even when clients have
    /// exhausted the memory.
    /// </summary>
    private const int UnbudgetedFirstFrameBytesMax = 16 * 1024;

    /// <summary>The number of consecutive frames after which a connection yields to others, such as the peer's own consumers.</summary>
    private const int FramesPerTurnMax = 256;

    private readonly ISocketTransport _socket;
    private readonly TcpNetworkOptions _options;

    private readonly CancellationTokenSource _closing = new();

    /// <summary>Interrupts waits for memory. It is in the cancelled state while frames may exceed the budget.</summary>
    private volatile CancellationTokenSource _overdraft = new();
    private Framing _framing = Framing.Kafka;
    private byte[] _header = new byte[Framing.Kafka.HeaderBytes];
    private volatile MemoryBudget? _receiveBudget;
    private volatile int _heldBytes;
    private volatile int _receivedBytes;
    private volatile bool _isWaitingForMemory;
    private volatile bool _hasEndedSending;
    private bool _hasReceived;
    private bool _isFirstReceive = true;
    private int _framesInTurn;
    private int _bytesInTurn;
    private volatile IByteTransport _transport;
    private ReadAhead _receiver;
    private FrameSender _sender;
    private FrameRestriction? _restriction;

    public TcpFrameChannel(ISocketTransport socket, TcpNetworkOptions options)
    {
        _transport = _socket = socket;
        _options = options;
        _receiveBudget = options.ReceiveBudget;
        _receiver = new ReadAhead(socket);
        _sender = new FrameSender(socket);
    }

    public required PeerAddress Local { get; init; }

    public required PeerAddress Remote { get; set; }

    public IncomingFrame Incoming => _isWaitingForMemory ? default : new(_heldBytes, _receivedBytes);

    public long SentBytes => _sender.SentBytes;

    public bool HasPeerClosed => _socket.HasPeerClosed;

    public bool HasUnreadBytes
    {
        get
        {
            try
            {
                return !_receiver.IsEmpty || _socket.UnreadBytes > 0;
            }
            catch (Exception e) when (e is ObjectDisposedException or SocketException)
            {
                return false;
            }
        }
    }

    public void UseFraming(Framing framing)
    {
        _framing = framing;
        _header = new byte[framing.HeaderBytes];
    }

    public void UseReceiveBudget(MemoryBudget budget) => _receiveBudget = budget;

    public PeerCertificate? Certificate { get; private set; }

    public void Restrict(FrameRestriction? restriction) => _restriction = restriction;

    public void Overdraw(bool isAllowed)
    {
        if (isAllowed)
            _overdraft.Cancel();
        else if (_overdraft.IsCancellationRequested)
            _overdraft = new();
    }

    public async Task ReceiveProxyHeaderAsync()
    {
        // The bytes after the header may belong to TLS, so none is read ahead.
        _receiver = new ReadAhead(_socket, bufferBytes: 1);
        var header = new byte[ProxyHeader.BytesMax];
        var length = 0;
        while (ProxyHeader.MissingBytes(header.AsSpan(0, length)) is > 0 and var missing)
        {
            await FillAsync(header.AsMemory(length, missing), endAllowed: false);
            length += missing;
        }

        _receiver = new ReadAhead(_socket);
        if (ProxyHeader.ClientOf(header.AsSpan(0, length)) is { } client)
            Remote = SocketNetwork.AddressOf(client);
    }

    public async Task SecureAsync(TlsHandshake handshake)
    {
        Invariant.Check(_transport == _socket && _receiver.IsEmpty);
        var tls = await TlsTransport.OpenAsync(_socket, handshake, Remote);
        (_transport, _receiver, _sender, Certificate) = (tls, new ReadAhead(tls), new FrameSender(tls), tls.Certificate);
        if (_closing.IsCancellationRequested)
            tls.Dispose();
    }

    public async ValueTask<PooledBuffer?> ReceiveAsync()
    {
        // The caller has just handled the last frame, in the same callback. A slow accept is not the peer's fault.
        var mustYield = (!_isFirstReceive && EventLoop.IsCallbackSlow) || _framesInTurn == FramesPerTurnMax;
        _isFirstReceive = false;
        _framesInTurn = mustYield || _receiver.IsEmpty ? 0 : _framesInTurn + 1;
        if (_receiver.IsEmpty)
            await _transport.WaitToReceiveAsync();
        if (mustYield)
            await EventLoop.YieldAfterSlowCallbackAsync();

        // A closed connection must not continue with frames that were read ahead.
        if (_closing.IsCancellationRequested)
            throw ClosedHere();
        if (!await FillAsync(_header, endAllowed: true))
            return null;
        _receivedBytes = 0;
        var keptBytes = _framing.KeepsHeader ? _header.Length : 0;
        var size = keptBytes + CheckedBodyBytes(keptBytes);
        var buffer = await RentAsync(Math.Min(size, FirstPieceBytes), heldBytes: 0, isSmall: size <= FirstPieceBytes);
        try
        {
            _header.AsSpan(0, keptBytes).CopyTo(buffer.Span);
            await FillAsync(buffer.Memory[keptBytes..], endAllowed: false);
            while (buffer.Length < size)
            {
                var filled = buffer;
                buffer = await GrowAsync(filled, (int)Math.Min(size, (long)filled.Length * GrowthFactor));
                await FillAsync(buffer.Memory[filled.Length..], endAllowed: false);
            }

            return buffer;
        }
        catch
        {
            buffer.Dispose();
            throw;
        }
        finally
        {
            _heldBytes = _receivedBytes = 0;
        }
    }

    private int CheckedBodyBytes(int keptBytes)
    {
        // A record of TLS begins with its type and the major version 3.
        if (!_hasReceived && _header is [TlsTransport.AlertRecord, 3, ..])
            throw new InvalidFrameException($"{Remote} uses TLS: set security.protocol to SSL or SASL_SSL.");
        if (!_hasReceived && _header is [TlsTransport.HandshakeRecord, 3, ..])
            throw new InvalidFrameException("The client uses TLS, but this listener does not.");
        if (!_hasReceived && ProxyHeader.Begins(_header))
            throw new InvalidFrameException(
                "The peer sends a PROXY header. It must be in logcluster.proxy.protocol.sources, "
                    + "and this listener in logcluster.proxy.protocol.listeners."
            );
        var size = _framing.BodyBytesOf(_header);
        var sizeMax = Math.Min(_restriction?.BytesMax ?? int.MaxValue, _options.FrameBytesMax) - keptBytes;
        if (!_hasReceived && size > sizeMax && _header is [(byte)'A', (byte)'M', (byte)'Q', (byte)'P', ..])
            throw new InvalidFrameException($"{Remote} uses AMQP, not the Kafka protocol. By default, Kafka uses port 9092 and AMQP 5672.");
        if (size < 0 || size > sizeMax)
            throw new InvalidFrameException($"The frame size {size} is not between 0 and {sizeMax}.");
        return size;
    }

    private async ValueTask<PooledBuffer> GrowAsync(PooledBuffer filled, int size)
    {
        var larger = await RentAsync(size, filled.Length);
        filled.Span.CopyTo(larger.Span);
        filled.Dispose();
        return larger;
    }

    private async ValueTask<PooledBuffer> RentAsync(int size, int heldBytes, bool isSmall = false)
    {
        var budget = _hasReceived || size > UnbudgetedFirstFrameBytesMax ? _restriction?.Budget ?? _receiveBudget : null;
        // The first request is the one after authentication.
        _hasReceived = _restriction is null;
        if (isSmall && budget?.TryAcquireOrSpare(size) is { } granted)
            budget = granted;
        else if (budget is not null)
            await AcquireMemoryAsync(budget, size, heldBytes);
        try
        {
            var buffer = new PooledBuffer(size, budget);
            _heldBytes = size;
            return buffer;
        }
        catch (OutOfMemoryException e)
        {
            budget?.Release(size);
            throw new IOException($"There is not enough memory for a frame of {size} bytes.", e);
        }
    }

    private async ValueTask AcquireMemoryAsync(MemoryBudget budget, int size, int heldBytes)
    {
        _isWaitingForMemory = true;
        try
        {
            using var end = CancellationTokenSource.CreateLinkedTokenSource(_closing.Token, _overdraft.Token);
            await budget.AcquireAsync(size, heldBytes, end.Token);
        }
        catch (OperationCanceledException) when (!_closing.IsCancellationRequested)
        {
            budget.Charge(size);
        }
        catch (OperationCanceledException e)
        {
            throw new IOException("The connection was closed while it waited for memory.", e);
        }
        finally
        {
            _isWaitingForMemory = false;
        }
    }

    private async ValueTask<bool> FillAsync(Memory<byte> destination, bool endAllowed)
    {
        try
        {
            for (var filled = 0; filled < destination.Length; )
            {
                if (_bytesInTurn >= EventLoop.BytesPerTurnMax)
                {
                    _bytesInTurn = 0;
                    await Task.Yield();
                }

                var read = _receiver.Receive(
                    destination.Span.Slice(filled, Math.Min(destination.Length - filled, EventLoop.BytesPerTurnMax - _bytesInTurn))
                );
                if (read == IByteTransport.NotReady)
                {
                    await _transport.WaitToReceiveAsync();
                    continue;
                }

                if (read == 0)
                    return filled == 0 && endAllowed ? false : throw new IOException("The peer closed the connection within a frame.");
                filled += read;
                _receivedBytes += read;
                _bytesInTurn += read;
            }

            return true;
        }
        catch (ObjectDisposedException)
        {
            throw ClosedHere();
        }
    }

    public async ValueTask SendAsync(WireWriter frame, bool hasMore = false)
    {
        _framing.Complete(frame);
        using (frame)
        {
            try
            {
                if (!_hasEndedSending)
                    await _sender.SendAsync(frame, hasMore);
            }
            catch (ObjectDisposedException)
            {
                throw ClosedHere();
            }
            catch (IOException) when (_hasEndedSending)
            {
                // A failed send would close the connection, and discard the frames that are not read yet.
            }
        }
    }

    public void EndSending()
    {
        _hasEndedSending = true;
        try
        {
            _socket.EndSending();
        }
        catch (Exception e) when (e is ObjectDisposedException or SocketException)
        {
            // The connection has ended already.
        }
    }

    private static IOException ClosedHere() => new("The connection was closed locally.");

    public void Dispose()
    {
        _closing.Cancel();
        _transport.Dispose();
    }
}
