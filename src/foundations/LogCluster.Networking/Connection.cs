using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using Microsoft.Extensions.Logging;

namespace LogCluster.Networking;

/// <summary>
/// The connection of one client. One loop reads frames and starts requests; another sends the responses in the order of the requests. Owned
/// by <see cref="ConnectionServer"/>. An invalid frame closes only this connection, with one log line. So does an unexpected failure of a
/// request, which is also reported to <c>fail</c>.
/// </summary>
public sealed partial class Connection : IDisposable
{
    private readonly IFrameChannel _channel;
    private readonly IRequestProcessor _processor;
    private readonly ConnectionLimits _limits;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly Action<Exception> _fail;
    private readonly FrameWatch _watch;
    private readonly CancellationTokenSource _closing = new();
    private readonly Mailbox<ValueTask<Response?>> _responses = new();
    private readonly OffsetMonitor _completed;
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile MemoryBudget _responseBudget;
    private MemoryBudget? _requestShare;
    private MemoryBudget? _responseShare;

    /// <summary>Guards the next three fields, because any thread may push a frame.</summary>
    private readonly Lock _posting = new();
    private ValueTask<Response?> _lastResponse;
    private long _started;
    private bool _isEnded;

    private long _unsentBytes;
    private long _sessionFrames;
    private long _lastActivity;
    private volatile bool _isSending;

    internal Connection(
        string listener,
        IFrameChannel channel,
        IRequestProcessor processor,
        ConnectionLimits limits,
        TimeProvider time,
        ILogger logger,
        Action<Exception> fail
    )
    {
        Listener = listener;
        Caller = Caller.Anonymous(channel.Remote.Host);
        _channel = channel;
        channel.UseFraming(processor.Framing);
        _processor = processor;
        _limits = limits;
        _responseBudget = limits.ResponseBudget;
        _time = time;
        _logger = logger;
        _fail = fail;
        _watch = new FrameWatch(time);
        (Mute, Activity) = (new(time), new(time));
        _completed = new OffsetMonitor(time);
        _lastActivity = time.GetTimestamp();
    }

    /// <summary>The name of the listener that accepted the connection.</summary>
    public string Listener { get; }

    /// <summary>The local address that the client connected to.</summary>
    public PeerAddress Local => _channel.Local;

    public PeerAddress Remote => _channel.Remote;

    /// <summary>
    /// The peer's identity, from its certificate or last authentication. Frames are charged to this user's memory shares.
    /// </summary>
    public Caller Caller
    {
        get;
        internal set
        {
            var isNewUser = field is not null && !ReferenceEquals(field, value) && field.Principal != value.Principal;
            field = value;
            if (!isNewUser)
                return;
            _requestShare = _limits.RequestBudget.ShareOf(value.Principal);
            _responseBudget = _responseShare = _limits.ResponseBudget.ShareOf(value.Principal);
            _channel.UseReceiveBudget(_requestShare);
        }
    }

    /// <summary>The client on whose behalf a gateway opened this connection; null if the peer is not a gateway.</summary>
    public ForwardedClient? Forwarded { get; private set; }

    /// <summary>The original sender of this connection's requests: the forwarded client if there is one, otherwise the peer.</summary>
    public Caller Origin => Forwarded?.Caller ?? Caller;

    /// <summary>The state that the server's protocol keeps for this connection; most have none.</summary>
    public object? ProtocolState { get; set; }

    /// <summary>The request and response memory that this user's connections are waiting for; 0 if the connection has no user.</summary>
    internal long AwaitedByUserBytes => (_requestShare?.AwaitedBytes ?? 0) + (_responseShare?.AwaitedBytes ?? 0);

    /// <summary>Completes, but never fails, when the connection has closed. Requests may still be running.</summary>
    public Task Closed => _closed.Task;

    public ConnectionMute Mute { get; }

    public ConnectionActivity Activity { get; }

    /// <summary>The number of requests without a sent response.</summary>
    public long InFlight => Volatile.Read(ref _started) - _completed.Current;

    /// <summary>
    /// The time since the last frame in either direction; zero while the peer waits for a response. A stuck send counts as idle.
    /// </summary>
    public TimeSpan Idle =>
        InFlight > 0 && !_isSending && !IsAbandoned ? TimeSpan.Zero : _time.GetElapsedTime(Volatile.Read(ref _lastActivity));

    /// <summary>Whether either side has closed the connection, in which case requests should not start long waits. Thread-safe.</summary>
    public bool IsAbandoned => _closed.Task.IsCompleted || _closing.IsCancellationRequested || _channel.HasPeerClosed;

    /// <summary>
    /// Whether the node closed the connection for its own reasons, such as a shutdown or a stalled disk. Losing a forwarded connection
    /// counts as the gateway's fault, unless <see cref="OnClientLeft"/> was called first.
    /// </summary>
    public bool IsDismissed { get; private set; }

    /// <summary>Cancelled when this side closes the connection.</summary>
    public CancellationToken Closing => _closing.Token;

    /// <summary>
    /// Decides from the first request after authentication whether the connection may keep a reserved slot. False closes the connection.
    /// Set it before the connection starts.
    /// </summary>
    internal Func<PooledBuffer, bool>? MayUseReservation { get; set; }

    /// <summary>Authenticates the peer; null on a listener without TLS and SASL.</summary>
    internal IConnectionGuard? Guard { get; init; }

    /// <summary>The listener's session protocol, such as AMQP; null if it uses the server's request-response protocol.</summary>
    internal ISessionProtocol? Sessions { get; init; }

    /// <summary>The memory of the responses and pushed frames that are not sent yet.</summary>
    public long UnsentBytes => Volatile.Read(ref _unsentBytes);

    /// <summary>Whether the next frame waits for response memory, and not for the peer to read. The value may be slightly stale.</summary>
    public bool IsWaitingForResponseMemory => UnsentBytes > 0 && !_isSending && _responseBudget.IsExhausted;

    /// <summary>How long the current outgoing frame has made almost no progress. The value may be slightly stale.</summary>
    public TimeSpan SlowSendTime => _isSending && !_watch.IsReceiving ? _watch.Slow : TimeSpan.Zero;

    /// <inheritdoc cref="IConnectionGuard.LogInAsync"/>
    public async Task<LoginOutcome> LogInAsync(string user, string secret)
    {
        var outcome = Guard is null ? LoginOutcome.NotRequired : await Guard.LogInAsync(user, secret);
        Caller = Guard?.Caller ?? Caller;
        return outcome;
    }

    /// <inheritdoc cref="IConnectionGuard.VerifySignatureAsync"/>
    public async ValueTask<LoginOutcome> VerifySignatureAsync(string accessKey, Func<string, bool> isSignedWith)
    {
        var outcome = Guard is null ? LoginOutcome.NotRequired : await Guard.VerifySignatureAsync(accessKey, isSignedWith);
        Caller = Guard?.Caller ?? Caller;
        return outcome;
    }

    /// <summary>Switches the framing from the next frame on. Call it from <see cref="IFrameSession.ReceiveAsync"/>.</summary>
    public void UseFraming(Framing framing) => _channel.UseFraming(framing);

    /// <summary>Whether the listener requires authentication and this connection is not authenticated.</summary>
    public bool NeedsLogin => Guard is { IsAdmitted: false };

    internal bool IsOnNodesListener(ConnectionLimits limits) => Sessions is null && Listener == limits.NodesListener;

    /// <summary>Updates the progress of the current frame. Called at intervals, by one thread at a time.</summary>
    internal FrameWatch Watch()
    {
        var incoming = _channel.Incoming;
        if (_isSending)
            _watch.OnFrame(_completed.Current, isReceiving: false, _channel.SentBytes, HeldBytes);
        else if (incoming.HeldBytes > 0)
            _watch.OnFrame(
                Sessions is null ? _started : Volatile.Read(ref _sessionFrames),
                isReceiving: true,
                incoming.ReceivedBytes,
                incoming.HeldBytes
            );
        else
            _watch.OnIdle();
        return _watch;
    }

    /// <summary>The response memory still available to this connection's user; 0 while other responses are waiting for memory.</summary>
    public long ResponseRoomBytes => _responseBudget.IsExhausted ? 0 : _responseBudget.FreeBytes;

    /// <summary>Whether the connection's user holds more than two thirds of its allowed response memory.</summary>
    public bool IsResponseMemoryLow => _responseBudget.UsedBytes > 2 * _responseBudget.FreeBytes;

    /// <summary>
    /// Whether a stalled response closes the connection as soon as <see cref="IsResponseMemoryLow"/>, even if no other connection waits.
    /// </summary>
    public bool YieldsMemoryEarly { get; set; }

    /// <inheritdoc cref="IFrameChannel.SentBytes"/>
    public long SentBytes => _channel.SentBytes;

    /// <summary>The number of requests that have been started.</summary>
    public long RequestCount => Volatile.Read(ref _started);

    /// <summary>Measures how long the connection waits for requests. Null unless the protocol sets it.</summary>
    public WaitClock? ReceiveWait { get; set; }

    /// <summary>Completes when all responses that are due now have been sent, or the connection has broken.</summary>
    public ValueTask WaitUntilSentAsync() => WaitUntilSentAsync(RequestCount);

    /// <summary>Completes when the first <paramref name="count"/> responses have been sent, or the connection has broken.</summary>
    public async ValueTask WaitUntilSentAsync(long count) => await _completed.WaitForAsync(count, Timeout.InfiniteTimeSpan);

    /// <summary>
    /// Charges later requests on this connection to the given budget, so that they do not wait for other clients' memory.
    /// </summary>
    public void UseBudget(MemoryBudget budget)
    {
        _channel.UseReceiveBudget(budget);
        _responseBudget = budget;
    }

    /// <summary>Attributes later requests to a forwarded client, and charges their memory to that user's shares.</summary>
    internal void Forward(ForwardedClient client, MemoryBudget requests)
    {
        (Forwarded, IsDismissed, MayUseReservation) = (client, true, null);
        _requestShare = requests.ShareOf(client.Caller.Principal);
        _responseBudget = _responseShare = _limits.ResponseBudget.ShareOf(client.Caller.Principal);
        _channel.UseReceiveBudget(_requestShare);
    }

    /// <summary>
    /// Records that the forwarded client disconnected, so that the loss of this connection is not attributed to the gateway.
    /// </summary>
    public void OnClientLeft() => IsDismissed = _closing.IsCancellationRequested;

    /// <summary>Waits until no responses are queued for memory, or the connection closes. Never fails.</summary>
    public async ValueTask WaitForResponseMemoryAsync()
    {
        try
        {
            if (_responseBudget.IsExhausted)
                await _responseBudget.AcquireAsync(0, cancellation: _closing.Token);
        }
        catch (OperationCanceledException)
        {
            // The sending loop drops the response.
        }
    }

    /// <summary>
    /// Sends an unsolicited frame after all pending responses, and takes ownership of the frame. Response limits apply. Returns true once
    /// the frame is sent, or false if the connection has closed. Thread-safe.
    /// </summary>
    public async ValueTask<bool> PushAsync(WireWriter frame)
    {
        if (!TryPost(new(frame)))
        {
            frame.Dispose();
            return false;
        }

        await _completed.WaitForAsync(Volatile.Read(ref _started), Timeout.InfiniteTimeSpan);
        return !_closing.IsCancellationRequested;
    }

    /// <summary>The memory of the incomplete request and the unsent responses, which closing the connection releases.</summary>
    internal long HeldBytes => _channel.Incoming.HeldBytes + Volatile.Read(ref _unsentBytes);

    /// <summary>Serves the connection until the peer or the node closes it. Never throws.</summary>
    internal async Task RunAsync()
    {
        var sending = SendResponsesAsync();
        try
        {
            await (Sessions is null ? ReceiveRequestsAsync() : RunSessionAsync(Sessions));
        }
        catch (InvalidFrameException e)
        {
            LogInvalidFrame(Remote, e.Message);
        }
        catch (IOException)
        {
            // The peer closed the connection.
        }
        catch (Exception e)
        {
            _fail(e);
        }
        finally
        {
            lock (_posting)
                _isEnded = true;
            _responses.Close();
            // The peer has disconnected, even if requests are still running.
            _closed.TrySetResult();
            await sending;
            Dispose();
        }
    }

    private async Task RunSessionAsync(ISessionProtocol protocol)
    {
        _channel.UseFraming(protocol.Framing);
        if (Guard is not null)
            await Guard.OpenAsync(protocol.LoginFrameBytes, protocol.ApplicationProtocol);
        Caller = Guard?.Caller ?? Caller;
        var session = protocol.Open(this);
        try
        {
            while (await _channel.ReceiveAsync() is { } received)
            {
                using var frame = received;
                Volatile.Write(ref _sessionFrames, _sessionFrames + 1);
                Activity.OnReceived(frame.Length);
                if (NeedsLogin && !protocol.PrecedesLogin(frame))
                    throw new InvalidFrameException("The client sent a frame before authenticating.");
                await session.ReceiveAsync(frame.Memory);
            }
        }
        finally
        {
            session.OnEnded();
        }
    }

    private async Task ReceiveRequestsAsync()
    {
        if (Guard is not null)
            await Guard.OpenAsync();
        while (await _channel.ReceiveAsync() is { } frame)
        {
            ReceiveWait?.Stop();
            Activity.OnReceived(frame.Length);
            RecordActivity();
            if (MayUseReservation is not null && Guard is null)
                EndTrial(frame);

            // A request that waited may have muted the connection while this frame was being read.
            if (Mute.IsOn)
                await Mute.WaitAsync(this);
            // A close ends the wait, but must be no way around it.
            if (Mute.IsOn && IsAbandoned && !_processor.OutlastsClose(frame))
            {
                frame.Dispose();
                continue;
            }

            if (_responseBudget.IsExhausted)
                await WaitForMemoryAsync(frame);
            var reply = Guard is null ? null : await InspectAsync(Guard, frame);
            // Only the login shows whether the peer is a node.
            if (MayUseReservation is not null && reply is null && !_processor.PrecedesLogin(frame))
                EndTrial(frame);
            if (reply is null)
                await _processor.ReadyAsync();
            var run = reply is null ? _processor.Start(frame, this) : new RequestRun(default, new(reply.Response));
            if (!TryPost(run.Response) || reply is { IsLast: true })
                return;
            await run.Ordered;
            if (!HasCapacity)
                await WaitForCapacityAsync();
            // Before the next read, so that a muted client holds no memory.
            if (Mute.IsOn)
                await Mute.WaitAsync(this);
            if (ReceiveWait is { } clock && !_channel.HasUnreadBytes)
                clock.Start();
        }
    }

    private void RecordActivity() => Volatile.Write(ref _lastActivity, _time.GetTimestamp());

    /// <summary>Queues a response behind all earlier ones. False when the connection has ended.</summary>
    private bool TryPost(ValueTask<WireWriter?> response)
    {
        lock (_posting)
        {
            if (_isEnded)
                return false;
            Volatile.Write(ref _started, _started + 1);
            _lastResponse = AcquireMemoryAsync(response, _lastResponse).Preserve();
            return _responses.TryPost(_lastResponse);
        }
    }

    private void EndTrial(PooledBuffer frame)
    {
        var isAdmitted = MayUseReservation!(frame);
        MayUseReservation = null;
        if (isAdmitted)
            return;
        frame.Dispose();
        throw new IOException("The reserved connections are for nodes.");
    }

    /// <summary>Passes a frame to the guard, and disposes the frame unless the guard lets it through.</summary>
    private async ValueTask<GuardReply?> InspectAsync(IConnectionGuard guard, PooledBuffer frame)
    {
        var passes = false;
        try
        {
            var reply = await guard.InspectAsync(frame);
            (Caller, passes) = (guard.Caller, reply is null);
            return reply;
        }
        finally
        {
            if (!passes)
                frame.Dispose();
        }
    }

    /// <summary>
    /// Delays a request while responses of other connections wait for memory, as its own response would have to wait too.
    /// </summary>
    private async ValueTask WaitForMemoryAsync(PooledBuffer frame)
    {
        try
        {
            await _responseBudget.AcquireAsync(0, cancellation: _closing.Token);
        }
        catch (OperationCanceledException e)
        {
            frame.Dispose();
            throw new IOException("The connection was closed while its request waited for memory.", e);
        }
    }

    private bool HasCapacity => InFlight < _limits.InFlightMax && Volatile.Read(ref _unsentBytes) <= _limits.UnsentBytesMax;

    /// <summary>Waits while the connection is at its limit of running requests or unsent bytes.</summary>
    private async ValueTask WaitForCapacityAsync()
    {
        while (true)
        {
            // Read before the conditions, so that a response sent meanwhile ends the wait at once.
            var completed = _completed.Current;
            if (_completed.IsClosed || HasCapacity)
                return;
            await _completed.WaitForAsync(completed + 1, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>
    /// Acquires shared budget memory for a response, after the previous response has acquired its own. This order prevents a later response
    /// from holding memory that an earlier response requires. The connection's own limit is charged immediately.
    /// </summary>
    private async ValueTask<Response?> AcquireMemoryAsync(ValueTask<WireWriter?> response, ValueTask<Response?> previous)
    {
        if (await response is not { } frame)
            return null;
        Interlocked.Add(ref _unsentBytes, frame.MemoryBytes);
        try
        {
            await previous;
        }
        catch
        {
            // The sending loop handles the failure, and drops this response too.
        }

        try
        {
            var budget = _responseBudget;
            await budget.AcquireAsync(frame.MemoryBytes, cancellation: _closing.Token);
            return new Response(frame, frame.MemoryBytes, budget);
        }
        catch (OperationCanceledException)
        {
            Interlocked.Add(ref _unsentBytes, -frame.MemoryBytes);
            frame.Dispose();
            return null;
        }
    }

    private void ReleaseMemory(in Response response)
    {
        Interlocked.Add(ref _unsentBytes, -response.MemoryBytes);
        response.Budget.Release(response.MemoryBytes);
    }

    private async Task SendResponsesAsync()
    {
        try
        {
            while (await _responses.WaitAsync())
            {
                while (_responses.TryTake(out var response))
                {
                    if (await response is { } ready)
                        await SendAsync(ready);
                    _completed.Advance(_completed.Current + 1);
                }
            }
        }
        catch (Exception e)
        {
            Report(e);
            Dispose();
            await DropResponsesAsync();
        }
    }

    private void Report(Exception reason)
    {
        if (reason is InvalidFrameException)
            LogInvalidFrame(Remote, reason.Message);
        else if (reason is not IOException)
            _fail(reason);
    }

    private async ValueTask SendAsync(Response response)
    {
        RecordActivity();
        _isSending = true;
        try
        {
            var hasMore = _responses.TryPeek(out var next) && next is { IsCompletedSuccessfully: true, Result: not null };
            var sending = _channel.SendAsync(response.Frame, hasMore);
            var waits = !sending.IsCompleted;
            await sending;
            if (waits)
                RecordActivity();
        }
        finally
        {
            _isSending = false;
            ReleaseMemory(response);
        }
    }

    /// <summary>Waits for the running requests after a failed send, and releases their responses.</summary>
    private async Task DropResponsesAsync()
    {
        _completed.Close();
        while (await _responses.WaitAsync())
        {
            while (_responses.TryTake(out var response))
            {
                try
                {
                    if (await response is { } ready)
                    {
                        ReleaseMemory(ready);
                        ready.Frame.Dispose();
                    }
                }
                catch (Exception e)
                {
                    // An invalid frame only closes the connection, which has already happened.
                    if (e is not IOException)
                        _fail(e);
                }
            }
        }
    }

    /// <inheritdoc cref="IFrameChannel.EndSending"/>
    internal void EndSending() => _channel.EndSending();

    /// <summary>Closes the connection through no fault of its peer.</summary>
    public void Dismiss()
    {
        IsDismissed = true;
        Dispose();
    }

    public void Dispose()
    {
        _closing.Cancel();
        _channel.Dispose();
    }

    /// <summary>A response with the memory that it holds until it has been sent.</summary>
    private readonly record struct Response(WireWriter Frame, int MemoryBytes, MemoryBudget Budget);

    [LoggerMessage(EventId = EventIds.InvalidFrame, Level = LogLevel.Warning, Message = "Closing the connection of {Remote}: {Reason}")]
    private partial void LogInvalidFrame(PeerAddress remote, string reason);
}

/// <summary>A client whose requests arrive through the gateway of another node.</summary>
/// <param name="IsSplit">Whether the gateway splits the client's requests and enforces the byte quotas itself.</param>
public sealed record ForwardedClient(Caller Caller, bool IsSplit);
