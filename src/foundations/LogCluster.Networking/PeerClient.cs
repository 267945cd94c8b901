using LogCluster.Core.Waiting;
using LogCluster.Protocol;

namespace LogCluster.Networking;

/// <summary>
/// A connection to one other node for one purpose. It is opened when first needed, and again after it broke or the node's address changed.
/// Responses come in the order of the requests, so a request that must not wait for a long poll needs another client. Thread-safe.
/// </summary>
public sealed class PeerClient(IDialer dialer, string clientId, TimeProvider time) : IDisposable
{
    private const long Never = long.MinValue;

    /// <summary>The maximum connection timeout. A node that is alive accepts a connection within milliseconds.</summary>
    private static readonly TimeSpan ConnectTimeoutMax = TimeSpan.FromSeconds(3);

    /// <summary>
    /// The idle time after which a connection is probed before a request with a long timeout. It is also the probe's timeout.
    /// </summary>
    private static readonly TimeSpan CheckTime = TimeSpan.FromSeconds(1);

    /// <summary>
    /// How long a peer may deny its role before the client reconnects. A new leader or controller knows its role long before this time.
    /// </summary>
    private static readonly TimeSpan DenialMax = TimeSpan.FromSeconds(5);

    private readonly AsyncLock _connecting = new();
    private volatile BrokerClient? _client;

    /// <summary>Cancels connection attempts, which can take seconds if the host is unreachable.</summary>
    private CancellationTokenSource _attempt = new();
    private PeerAddress _address;
    private volatile bool _isDisposed;
    private long _closedByPeerAt = Never;
    private long _deniedSince = Never;

    /// <summary>Called on any thread when the connection fails. The next request reconnects.</summary>
    public Action? Broken { get; set; }

    /// <inheritdoc cref="BrokerClient.TimesOutOnSilence"/>
    public bool TimesOutOnSilence { get; set; }

    /// <summary>
    /// Returns whether the peer closed the connection within the given period and has not accepted a new connection since.
    /// </summary>
    public bool HasPeerClosedWithin(TimeSpan period) =>
        Volatile.Read(ref _closedByPeerAt) is not Never and var closedAt && time.GetElapsedTime(closedAt) < period;

    /// <summary>
    /// Sends a request, and connects first if necessary. Throws <see cref="IOException"/> if no response comes within
    /// <paramref name="timeout"/>, and then closes the connection.
    /// </summary>
    public async Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(
        PeerAddress address,
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan timeout
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var client = await ConnectedAsync(address, timeout);
        return await client.SendAsync(request, version, timeout);
    }

    /// <summary>
    /// As <see cref="SendAsync"/>, but returns the task of the response once the request is sent, so that a caller can order its requests.
    /// </summary>
    public async Task<Task<BrokerResponse<TResponse>>> PipelineAsync<TRequest, TResponse>(
        PeerAddress address,
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan timeout
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var client = await ConnectedAsync(address, timeout);
        return await client.PipelineAsync(request, version, timeout);
    }

    private async Task<BrokerClient> ConnectedAsync(PeerAddress address, TimeSpan timeout)
    {
        var (abandoned, startedAt) = (_attempt.Token, time.GetTimestamp());
        using var turn = await _connecting.AcquireAsync();
        if (_client is { } open)
        {
            if (_address == address && timeout > ConnectTimeoutMax && open.IdleTime >= CheckTime)
                await CloseIfSilentAsync(open);
            if (_address == address && !open.IsBroken)
                return open;
            open.Dispose();
            _client = null;
        }

        // Otherwise each request in the queue would wait for the attempts of all earlier ones.
        if (time.GetElapsedTime(startedAt) > ConnectTimeoutMax)
            throw new IOException($"Cannot connect to {address} within {ConnectTimeoutMax.TotalMilliseconds} ms.");
        _address = address;
        var client = await BrokerClient.ConnectAsync(
            dialer,
            address,
            clientId,
            time,
            timeout < ConnectTimeoutMax ? timeout : ConnectTimeoutMax,
            abandoned
        );
        client.TimesOutOnSilence = TimesOutOnSilence;
        _client = client;
        Volatile.Write(ref _closedByPeerAt, Never);
        if (!_isDisposed)
        {
            _ = ReportWhenBrokenAsync(client);
            return client;
        }

        client.Dispose();
        throw new IOException($"The connection to {address} was closed locally.");
    }

    /// <summary>
    /// Probes an idle connection, and closes it if the peer does not respond. A load balancer may have dropped an idle connection without a
    /// word, or the peer may have moved. The request itself would notice that only at its timeout, and could not be repeated safely.
    /// </summary>
    private static async Task CloseIfSilentAsync(BrokerClient idle)
    {
        try
        {
            (await idle.SendAsync(new ApiVersionsRequest(), version: 0, CheckTime)).Dispose();
        }
        catch (IOException)
        {
            idle.Dispose();
        }
    }

    private async Task ReportWhenBrokenAsync(BrokerClient client)
    {
        await client.Closed;
        if (client.WasClosedByPeer)
            Volatile.Write(ref _closedByPeerAt, time.GetTimestamp());
        if (!_isDisposed && _client == client)
            Broken?.Invoke();
    }

    /// <summary>
    /// Closes the connection if it is to this address, even while it is being opened. Pending requests fail with <see cref="IOException"/>.
    /// </summary>
    public void Disconnect(PeerAddress address)
    {
        if (_address == address)
            Disconnect();
    }

    /// <summary>Closes the connection, whatever its address. Pending requests fail.</summary>
    public void Disconnect()
    {
        if (_isDisposed)
            return;
        Interlocked.Exchange(ref _attempt, new CancellationTokenSource()).Cancel();
        _client?.Dispose();
    }

    /// <summary>
    /// Records whether the peer denied having the expected role, such as leader. Persistent denials close the connection to force a new DNS
    /// lookup. The address may now belong to another node, as when pods swap addresses.
    /// </summary>
    public void NoteRole(bool isDenied)
    {
        var since = Volatile.Read(ref _deniedSince);
        var isOver = isDenied && since != Never && time.GetElapsedTime(since) >= DenialMax;
        if (!isDenied || isOver)
            Volatile.Write(ref _deniedSince, Never);
        else if (since == Never)
            Volatile.Write(ref _deniedSince, time.GetTimestamp());
        if (isOver)
            Disconnect();
    }

    public void Dispose()
    {
        _isDisposed = true;
        _attempt.Cancel();
        _client?.Dispose();
    }
}
