using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using Microsoft.Extensions.Logging;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// The connection (link) that carries one client's requests to one other broker. It preserves request order, and never retries or
/// reconnects. Only produce requests time out here; <see cref="UpstreamConnections"/> closes it when the broker hangs or is fenced.
/// Thread-safe.
/// </summary>
internal sealed partial class UpstreamConnection : IDisposable
{
    /// <summary>The first version of ApiVersions with tagged fields.</summary>
    private const short SignalVersion = 3;

    private static readonly TimeSpan ConnectTimeMax = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Added to a produce timeout, so that a healthy leader reports the timeout itself.</summary>
    private static readonly TimeSpan ProduceGrace = TimeSpan.FromSeconds(5);

    private readonly GatewayNode _node;
    private readonly NodeId _brokerId;
    private readonly BrokerWatch? _watch;
    private readonly BrokerImage? _broker;
    private readonly AsyncLock _order = new();
    private readonly CancellationTokenSource _ended = new();
    private readonly TaskCompletionSource<BrokerClient?> _opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile BrokerClient? _connection;

    /// <summary>The pending requests that fail as soon as the broker is unresponsive.</summary>
    private int _failFastCount;

    /// <summary>The pending produce requests, which wait until the broker is fenced or they time out.</summary>
    private int _produceCount;

    /// <summary>The pending coordinator and admin requests, which wait until the broker is fenced.</summary>
    private int _untilFencedCount;

    /// <summary>Guards <c>_dialled</c> and <c>_mayOverdraw</c>, which let even the handshake response exceed the memory budget.</summary>
    private readonly Lock _overdrafts = new();
    private BrokerClient? _dialled;
    private bool _mayOverdraw;

    /// <summary>Starts connecting to a broker.</summary>
    /// <param name="client">The client to forward; null creates a connection that has already failed.</param>
    public UpstreamConnection(GatewayNode node, NodeId broker, ForwardedClient? client)
    {
        _node = node;
        _brokerId = broker;
        _watch = node.WatchOf(broker);
        _broker = _watch?.Broker;
        CreatedAt = node.Time.GetTimestamp();
        RunAsync(client).OnFailure(node.Report);
    }

    public long CreatedAt { get; }

    public bool IsBroken => _ended.IsCancellationRequested || _connection is { IsBroken: true };

    /// <summary>Whether the handshake succeeded, even if the connection has failed since.</summary>
    public bool WasOpened => _connection is not null;

    /// <summary>Whether the broker is unknown, fenced or has restarted.</summary>
    public bool IsOutdated =>
        _broker is null
        || _node.Metadata.Current.Brokers.GetValueOrDefault(_broker.Id) is not { IsFenced: false } now
        || now.Epoch != _broker.Epoch;

    /// <summary>A fetch that was still pending when the client's response was sent. No other fetch is sent until it completes.</summary>
    public Task LateFetch { get; set; } = Task.CompletedTask;

    /// <summary>How long the broker took to respond after the last request for early completion.</summary>
    public TimeSpan FetchDelay { get; set; }

    /// <summary>
    /// Sends a request. The outer task completes when its bytes may be released. The inner task returns the response, or null if the
    /// connection fails or no response is expected.
    /// </summary>
    public async Task<Task<BrokerResponse<TResponse>?>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short version,
        string? clientId,
        bool expectsResponse
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        Task<BrokerResponse<TResponse>>? pending = null;
        var hasFailed = true;
        var timeout = request is ProduceRequest produce ? StartTimeout(produce) : null;
        Count(TRequest.Key, 1);
        try
        {
            var skipsBroker = !WasOpened && _watch is { IsHanging: true } && (TRequest.Key == ApiKey.Fetch || FailsFast(TRequest.Key));
            if (!skipsBroker)
            {
                using var turn = await _order.AcquireAsync();
                if (await _opened.Task is { } connection)
                {
                    pending = await connection.ForwardAsync(request, version, clientId ?? "", expectsResponse);
                    hasFailed = false;
                }
            }
        }
        catch (IOException)
        {
            // The missing response tells the caller.
        }

        return ReceiveAsync(pending);

        async Task<BrokerResponse<TResponse>?> ReceiveAsync(Task<BrokerResponse<TResponse>>? response)
        {
            try
            {
                if (response is null)
                    return null;
                var received = await response;
                _watch!.OnResponse();
                return received;
            }
            catch (IOException)
            {
                hasFailed = true;
                return null;
            }
            finally
            {
                timeout?.Dispose();
                Count(TRequest.Key, -1);
                if (TRequest.Key != ApiKey.ApiVersions)
                    _node.Metrics?.OnForwarded(_brokerId, hasFailed);
            }
        }
    }

    /// <summary>
    /// Closes the connection if a hanging broker blocks a fail-fast request and no write is pending. Call it periodically.
    /// </summary>
    public void EndIfHanging(CancellationToken clientLeft)
    {
        if (_watch is null || Volatile.Read(ref _failFastCount) == 0)
            return;
        _watch.ProbeIfSilent(clientLeft);
        if (_watch.IsHanging && Volatile.Read(ref _produceCount) == 0 && Volatile.Read(ref _untilFencedCount) == 0)
            Dispose();
    }

    /// <summary>Tells the broker to complete its waiting fetch. If no fetch is waiting, this acts as a heartbeat.</summary>
    public void CompleteFetchNow() => SignalAsync(new()).OnFailure(_node.Report);

    /// <summary>
    /// Reports that the client disconnected, and closes the connection. Unacknowledged deliveries then count as attempts.
    /// </summary>
    public async Task LeaveAsync()
    {
        using (_node.Time.CreateTimer(_ => Dispose(), null, CloseTimeout, Timeout.InfiniteTimeSpan))
            await SignalAsync(new() { HasClientLeft = true });
        Dispose();
    }

    /// <inheritdoc cref="IFrameChannel.Overdraw"/>
    public void Overdraw(bool isAllowed)
    {
        lock (_overdrafts)
        {
            _mayOverdraw = isAllowed;
            _dialled?.Overdraw(isAllowed);
        }
    }

    public void Dispose() => _ended.Cancel();

    /// <summary>
    /// Updates the pending request counter for an API's timeout category. Pending writes keep the connection open, because a stalled broker
    /// could otherwise execute a write after its retry. Fetches are not counted, because they proceed without the broker.
    /// </summary>
    private void Count(ApiKey key, int change)
    {
        if (key is ApiKey.Fetch or ApiKey.ApiVersions)
            return;
        ref var count = ref FailsFast(key) ? ref _failFastCount : ref key == ApiKey.Produce ? ref _produceCount : ref _untilFencedCount;
        var pendingCount = Interlocked.Add(ref count, change);
        Invariant.Check(pendingCount >= 0);
    }

    private bool FailsFast(ApiKey key) =>
        key is ApiKey.ShareFetch or ApiKey.ShareAcknowledge or ApiKey.ListOffsets or ApiKey.OffsetForLeaderEpoch
        || (key == ApiKey.Produce && !_node.Failpoints.WaitsForStalledProduce);

    /// <summary>Starts a timer that closes the connection once the request has timed out and no request waits for fencing.</summary>
    private ITimer StartTimeout(ProduceRequest request) =>
        _node.Time.CreateTimer(
            _ =>
            {
                if (Volatile.Read(ref _untilFencedCount) == 0)
                    Dispose();
            },
            null,
            TimeSpan.FromMilliseconds(Math.Max(request.TimeoutMs, 0)) + ProduceGrace,
            ProduceGrace
        );

    private async Task SignalAsync(ApiVersionsRequest signal) =>
        await await SendAsync(signal, SignalVersion, clientId: null, expectsResponse: false);

    private async Task RunAsync(ForwardedClient? client)
    {
        try
        {
            if (client is null || _watch is not { Address: { } address } || IsOutdated)
                return;
            using var place = _node.Listeners.TryLendPlace();
            if (place is null)
                LogGatewayRefused(_node.Log, _broker!.Id, "client connections have exhausted their share of this node's open file limit");
            else
                await StayConnectedAsync(address, client);
        }
        catch (IOException)
        {
            // The client gets retriable errors, and UpstreamConnections reports a trouble that lasts.
        }
        finally
        {
            Dispose();
            _opened.TrySetResult(null);
        }
    }

    private async Task StayConnectedAsync(PeerAddress address, ForwardedClient client)
    {
        var runtime = _node.Runtime;
        var dialer = runtime.ToBrokersWithin(runtime.Budgets.GatewayParts.ShareOf(client.Caller.Principal));
        // This id is none of a node, so the link gets none of the memory that is reserved for replication.
        using var connection = await BrokerClient.ConnectAsync(dialer, address, "gateway", _node.Time, ConnectTimeMax, _ended.Token);
        using var end = _ended.Token.Register(connection.Dispose);
        lock (_overdrafts)
            (_dialled = connection).Overdraw(_mayOverdraw);
        var greeting = NodeSoftware.NewRequest();
        greeting.Forwards = new()
        {
            Caller = $"{client.Caller}",
            IsTokenAuthenticated = client.Caller.IsTokenAuthenticated,
            IsSplit = client.IsSplit,
            ClusterId = _node.ClusterId,
            NodeId = _broker!.Id.Value,
        };
        using (var response = await connection.SendAsync(greeting, SignalVersion, ConnectTimeMax))
        {
            // A broker that has skipped the field would serve the client with the permissions of this node.
            if (!response.Body.TookClient)
            {
                LogGatewayRefused(_node.Log, _broker.Id, ReasonOf(response.Body.ErrorCode));
                return;
            }
        }

        _connection = connection;
        _opened.SetResult(connection);
        _node.Metrics?.UpstreamConnections.Add(1);
        try
        {
            await connection.Closed;
        }
        finally
        {
            _node.Metrics?.UpstreamConnections.Add(-1);
        }
    }

    private static string ReasonOf(ErrorCode refusal) =>
        refusal switch
        {
            ErrorCode.None => "it runs Apache Kafka",
            ErrorCode.ClusterAuthorizationFailed => "this node lacks CLUSTER_ACTION, or the two have different inter-broker listeners",
            ErrorCode.RebootstrapRequired => "another node responds at its address",
            _ => $"it responds with {refusal}",
        };

    [LoggerMessage(
        EventId = EventIds.GatewayRefused,
        Level = LogLevel.Warning,
        Message = "The gateway cannot forward requests to broker {Broker}: {Reason}"
    )]
    private static partial void LogGatewayRefused(ILogger logger, NodeId broker, string reason);
}
