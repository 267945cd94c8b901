using LogCluster.Core.Waiting;
using LogCluster.Protocol;

namespace LogCluster.Networking;

/// <summary>
/// A connection to one other node for one purpose. It is opened when first needed, and again after it broke or the node's address changed.
/// Responses come in the order of the requests, so a request that must not wait for a long poll needs another client. Thread-safe.
/// </summary>
public sealed class PeerClient(IDialer dialer, string clientId, TimeProvider time) : IDisposable
{
    /// <summary>A node that is alive accepts a connection within milliseconds.</summary>
    private static readonly TimeSpan ConnectTimeoutMax = TimeSpan.FromSeconds(3);

    private readonly AsyncLock _connecting = new();
    private volatile BrokerClient? _client;

    /// <summary>Ends attempts to connect. A machine that vanished does not refuse a connection, so they may take seconds.</summary>
    private CancellationTokenSource _attempt = new();
    private PeerAddress _address;
    private volatile bool _isDisposed;

    /// <summary>Called when the connection broke, from any thread. The next request opens another.</summary>
    public Action? Broken { get; set; }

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

    private async Task<BrokerClient> ConnectedAsync(PeerAddress address, TimeSpan timeout)
    {
        var (abandoned, startedAt) = (_attempt.Token, time.GetTimestamp());
        using var turn = await _connecting.AcquireAsync();
        if (_client is { } open)
        {
            if (_address == address && !open.Closed.IsCompleted)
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
        _client = client;
        if (!_isDisposed)
        {
            ReportWhenBroken(client);
            return client;
        }

        client.Dispose();
        throw new IOException($"The connection to {address} was closed here.");
    }

    private async void ReportWhenBroken(BrokerClient client)
    {
        await client.Closed;
        if (!_isDisposed && _client == client)
            Broken?.Invoke();
    }

    /// <summary>
    /// Closes the connection if it is to this address, even while it is being opened. Pending requests fail with <see cref="IOException"/>.
    /// </summary>
    public void Disconnect(PeerAddress address)
    {
        if (_address != address)
            return;
        Interlocked.Exchange(ref _attempt, new CancellationTokenSource()).Cancel();
        _client?.Dispose();
    }

    public void Dispose()
    {
        _isDisposed = true;
        _attempt.Cancel();
        _client?.Dispose();
    }
}
