using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Networking;

/// <summary>
/// A client's connection to a broker, with typed and pipelined requests. A broker responds in the order of the requests. Therefore a
/// response that is late, malformed or out of order closes the connection, and all pending requests fail with <see cref="IOException"/>.
/// The caller reconnects. Thread-safe; the owner disposes it.
/// </summary>
public sealed class BrokerClient : IDisposable
{
    /// <summary>The maximum number of pending requests; further requests wait. Fetchers and producers stay far below this limit.</summary>
    public const int InFlightMax = 256;

    /// <summary>The fraction of the session lifetime after which the next request triggers re-authentication (KIP-368).</summary>
    private const double RenewalShare = 0.8;

    /// <summary>The re-authentication timeout, used if the triggering request has no timeout.</summary>
    private static readonly TimeSpan RenewalTimeout = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly IFrameChannel _channel;
    private readonly string _clientId;
    private readonly TimeProvider _time;
    private readonly Queue<PendingRequest> _pending = new();
    private readonly AsyncLock _sendTurn = new();
    private readonly OffsetMonitor _received;
    private readonly Task _receiving;
    private long _sent;
    private long _heardAt;
    private IOException? _broken;

    /// <summary>
    /// The credentials and the time for re-authentication; null if none is required. Only the current sender may access it.
    /// </summary>
    private (ILogin Login, long StartedAt, TimeSpan RenewAfter)? _session;

    /// <summary>Creates a client that takes ownership of a connected channel.</summary>
    public BrokerClient(IFrameChannel channel, string clientId, TimeProvider time)
    {
        _channel = channel;
        _clientId = clientId;
        _time = time;
        _heardAt = time.GetTimestamp();
        _received = new OffsetMonitor(time);
        _receiving = ReceiveAsync();
    }

    public PeerAddress Remote => _channel.Remote;

    /// <summary>
    /// Whether a request outlasts its timeout while bytes of a response keep arriving, as on a slow link. Set it before the first request.
    /// </summary>
    public bool TimesOutOnSilence { get; set; }

    /// <summary>The certificate of the broker; null without TLS.</summary>
    public PeerCertificate? Certificate => _channel.Certificate;

    /// <summary>Completes, but never fails, when the connection has closed for any reason.</summary>
    public Task Closed => _receiving;

    /// <summary>Whether the connection has failed. It becomes true shortly before <see cref="Closed"/> completes.</summary>
    public bool IsBroken => Volatile.Read(ref _broken) is not null;

    /// <summary>
    /// Whether the peer closed the connection, as opposed to a timeout or local disposal. Valid after <see cref="Closed"/> completes.
    /// </summary>
    public bool WasClosedByPeer { get; private set; }

    /// <summary>The time since the last response; zero while a request is pending.</summary>
    public TimeSpan IdleTime
    {
        get
        {
            lock (_lock)
                return _pending.Count > 0 ? TimeSpan.Zero : _time.GetElapsedTime(_heardAt);
        }
    }

    /// <summary>
    /// Connects to a broker and authenticates. Throws <see cref="IOException"/> on cancellation, or if the broker is not reached within
    /// <paramref name="timeout"/>.
    /// </summary>
    public static async Task<BrokerClient> ConnectAsync(
        IDialer dialer,
        PeerAddress broker,
        string clientId,
        TimeProvider time,
        TimeSpan timeout,
        CancellationToken abandoned = default
    )
    {
        if (dialer.Login?.PrepareAsync() is { } preparation)
            await preparation
                .WaitAsync(abandoned)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        using var deadline = new CancellationTokenSource(timeout, time);
        using var end = abandoned.Register(deadline.Cancel);
        try
        {
            var client = new BrokerClient(await dialer.ConnectAsync(broker, deadline.Token), clientId, time);
            if (dialer.Login is not { } login)
                return client;
            using var abort = deadline.Token.Register(() =>
                client.Break(new IOException($"Cannot authenticate to {broker} within {timeout.TotalMilliseconds} ms."))
            );
            await client.LogInAsync(login, timeout);
            return client;
        }
        catch (OperationCanceledException e)
        {
            throw new IOException($"Cannot connect to {broker} within {timeout.TotalMilliseconds} ms.", e);
        }
    }

    /// <summary>
    /// Sends a request and waits for its response. Requests are sent in the order of the calls. A timeout closes the connection, as the
    /// response may still arrive. Throws <see cref="IOException"/>.
    /// </summary>
    public async Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan timeout
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var pending = new PendingRequest<TResponse>(TRequest.Key, version);
        await SendFrameAsync(TRequest.Key, request, version, pending, timeout);
        return await ReceiveAsync(pending, TRequest.Key, timeout);
    }

    /// <summary>Sends a request, and then returns the task of its response. Both tasks throw <see cref="IOException"/>.</summary>
    public async Task<Task<BrokerResponse<TResponse>>> PipelineAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan timeout
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var pending = new PendingRequest<TResponse>(TRequest.Key, version);
        await SendFrameAsync(TRequest.Key, request, version, pending, timeout);
        return ReceiveAsync(pending, TRequest.Key, timeout);
    }

    private async Task<BrokerResponse<TResponse>> ReceiveAsync<TResponse>(PendingRequest<TResponse> pending, ApiKey key, TimeSpan timeout)
        where TResponse : IMessage<TResponse>
    {
        using var deadline = TimesOutOnSilence ? BreakAfterSilence(timeout, key) : BreakAfter(timeout, key);
        return await pending.Task;
    }

    /// <summary>
    /// Forwards a request under its original client id, without a timeout. Once the request is sent, returns a task for the response, or
    /// null if none is expected. Both tasks throw <see cref="IOException"/>.
    /// </summary>
    public async Task<Task<BrokerResponse<TResponse>>?> ForwardAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short version,
        string clientId,
        bool expectsResponse
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var pending = expectsResponse ? new PendingRequest<TResponse>(TRequest.Key, version) : null;
        await SendFrameAsync(TRequest.Key, request, version, pending, RenewalTimeout, clientId);
        return pending?.Task;
    }

    /// <inheritdoc cref="IFrameChannel.Overdraw"/>
    public void Overdraw(bool isAllowed) => _channel.Overdraw(isAllowed);

    private ITimer BreakAfter(TimeSpan timeout, ApiKey key) =>
        _time.CreateTimer(
            _ => Break(new IOException($"{Remote} did not respond to {key} within {timeout.TotalMilliseconds} ms.")),
            null,
            timeout,
            Timeout.InfiniteTimeSpan
        );

    private ITimer BreakAfterSilence(TimeSpan timeout, ApiKey key)
    {
        var seen = (_received.Current, _channel.Incoming.ReceivedBytes);
        return _time.CreateTimer(_ => Check(), null, timeout, timeout);

        void Check()
        {
            (var before, seen) = (seen, (_received.Current, _channel.Incoming.ReceivedBytes));
            if (seen == before)
                Break(new IOException($"{Remote} did not respond to {key} within {timeout.TotalMilliseconds} ms."));
        }
    }

    private async Task LogInAsync(ILogin login, TimeSpan timeout)
    {
        var startedAt = _time.GetTimestamp();
        try
        {
            using var deadline = BreakAfter(timeout, ApiKey.SaslAuthenticate);
            var lifetime = await login.RunAsync(new LoginCalls(this));
            _session = lifetime is null ? null : (login, startedAt, lifetime.Value * RenewalShare);
        }
        catch (IOException e)
        {
            Break(e);
            throw;
        }
    }

    /// <summary>Sends a request without a response: Produce with acks=0. Throws <see cref="IOException"/>.</summary>
    public Task SendWithoutResponseAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => SendFrameAsync(TRequest.Key, request, version, null, RenewalTimeout);

    private async Task SendFrameAsync(
        ApiKey key,
        IMessage request,
        short version,
        PendingRequest? pending,
        TimeSpan timeout,
        string? clientId = null
    )
    {
        using var turn = await _sendTurn.AcquireAsync();
        if (pending is not null && _sent - _received.Current >= InFlightMax)
            await _received.WaitForAsync(_sent - InFlightMax + 1, Timeout.InfiniteTimeSpan);
        if (_session is { } session && _time.GetElapsedTime(session.StartedAt) >= session.RenewAfter)
        {
            await session.Login.PrepareAsync();
            await LogInAsync(session.Login, timeout);
        }

        await WriteAsync(key, request, version, pending, clientId);
    }

    private async ValueTask WriteAsync(ApiKey key, IMessage request, short version, PendingRequest? pending, string? clientId = null)
    {
        var frame = Frame.Begin();
        try
        {
            RequestHeader.Write(frame, key, version, Enqueue(pending), clientId ?? _clientId);
            request.Write(frame, version);
        }
        catch
        {
            frame.Dispose();
            throw;
        }

        try
        {
            await _channel.SendAsync(frame);
        }
        catch (IOException e)
        {
            Break(e, isByPeer: true);
            throw;
        }
    }

    /// <summary>
    /// Registers a pending request and returns its correlation id. A request without a response uses the id of the next request.
    /// </summary>
    private int Enqueue(PendingRequest? pending)
    {
        lock (_lock)
        {
            if (_broken is not null)
                throw new IOException(_broken.Message, _broken);
            if (pending is null)
                return CorrelationId(_sent);
            pending.CorrelationId = CorrelationId(_sent++);
            _pending.Enqueue(pending);
            return pending.CorrelationId;
        }
    }

    private static int CorrelationId(long sent) => (int)(sent & int.MaxValue);

    private async Task ReceiveAsync()
    {
        try
        {
            while (await _channel.ReceiveAsync() is { } frame)
                OnResponse(frame);
            Break(new IOException($"{Remote} closed the connection."), isByPeer: true);
        }
        catch (IOException e)
        {
            Break(e, isByPeer: e is not InvalidFrameException);
        }
    }

    /// <summary>Completes the pending request with a response frame. Disposes the frame if no request is waiting for it.</summary>
    private void OnResponse(PooledBuffer frame)
    {
        PendingRequest? pending;
        lock (_lock)
        {
            _heardAt = _time.GetTimestamp();
            _pending.TryDequeue(out pending);
        }

        if (pending is null)
        {
            frame.Dispose();
            throw new InvalidFrameException($"{Remote} sent a response without a request.");
        }

        _received.Advance(_received.Current + 1);
        if (pending.TryComplete(frame, Remote) is { } fault)
            throw fault;
    }

    private void Break(IOException reason, bool isByPeer = false)
    {
        List<PendingRequest> failed;
        lock (_lock)
        {
            if (_broken is null)
                (_broken, WasClosedByPeer) = (reason, isByPeer);
            failed = [.. _pending];
            _pending.Clear();
        }

        _channel.Dispose();
        _received.Close();
        foreach (var pending in failed)
            pending.Fail(reason);
    }

    public void Dispose() => Break(new IOException($"The connection to {Remote} was closed locally."));

    private sealed class LoginCalls(BrokerClient client) : ILoginCalls
    {
        public PeerAddress Remote => client.Remote;

        public async Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short version)
            where TRequest : IRequest<TRequest, TResponse>
            where TResponse : IMessage<TResponse>
        {
            var pending = new PendingRequest<TResponse>(TRequest.Key, version);
            await client.WriteAsync(TRequest.Key, request, version, pending);
            return await pending.Task;
        }
    }

    private abstract class PendingRequest
    {
        public int CorrelationId { get; set; }

        /// <summary>
        /// Completes the request from a response frame, and takes ownership of the frame. For an invalid frame, fails the request and
        /// returns the exception.
        /// </summary>
        public abstract InvalidFrameException? TryComplete(PooledBuffer frame, PeerAddress remote);

        public abstract void Fail(IOException reason);
    }

    private sealed class PendingRequest<TResponse>(ApiKey key, short version) : PendingRequest
        where TResponse : IMessage<TResponse>
    {
        private readonly TaskCompletionSource<BrokerResponse<TResponse>> _response = new(
            TaskCreationOptions.RunContinuationsAsynchronously
        );

        public Task<BrokerResponse<TResponse>> Task => _response.Task;

        public override InvalidFrameException? TryComplete(PooledBuffer frame, PeerAddress remote)
        {
            var reader = new WireReader(frame.Memory);
            var correlationId = ResponseHeader.Read(ref reader, key, version).CorrelationId;
            var body = correlationId == CorrelationId ? TResponse.Read(ref reader, BodyVersionAt(reader)) : default;
            if (!reader.Failed && correlationId == CorrelationId)
            {
                if (!_response.TrySetResult(new BrokerResponse<TResponse>(body!, frame)))
                    frame.Dispose();
                return null;
            }

            frame.Dispose();
            var fault = new InvalidFrameException(
                reader.Failed
                    ? $"{remote} sent a malformed response to {key} version {version}: {reader.Error}."
                    : $"{remote} responded to request {correlationId} instead of {CorrelationId}."
            );
            Fail(fault);
            return fault;
        }

        /// <summary>A broker that rejects the version of an ApiVersions request responds in version 0 (KIP-511).</summary>
        private short BodyVersionAt(WireReader body) =>
            key == ApiKey.ApiVersions && (ErrorCode)body.ReadInt16() == ErrorCode.UnsupportedVersion ? (short)0 : version;

        public override void Fail(IOException reason) => _response.TrySetException(new IOException(reason.Message, reason));
    }
}

/// <summary>
/// A response and the frame that backs its record and byte fields. The caller must dispose it, which invalidates those fields.
/// </summary>
public sealed class BrokerResponse<TResponse> : IDisposable
{
    private readonly PooledBuffer _frame;

    internal BrokerResponse(TResponse body, PooledBuffer frame)
    {
        Body = body;
        _frame = frame;
    }

    public TResponse Body { get; }

    public void Dispose() => _frame.Dispose();
}
