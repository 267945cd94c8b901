using System.Net.Sockets;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Connections;

/// <summary>
/// Manages the connections to a cluster's brokers, opening each on first use and again after a failure. It discovers brokers from the
/// metadata, and verifies the cluster id of each new connection. Thread-safe; the owner disposes it.
/// </summary>
/// <param name="onWait">Receives a description of what a slow call is waiting for.</param>
public sealed class Cluster(ClusterAccess access, Action<string>? onWait = null) : IDisposable
{
    /// <summary>How long to wait for one bootstrap broker before trying the next.</summary>
    private static readonly TimeSpan BootstrapTimeout = TimeSpan.FromSeconds(3);

    /// <summary>A broker that takes longer to accept a connection is reported as silent.</summary>
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(3);

    /// <summary>
    /// How long a read waits for an active controller. An election takes a second or two, and waiting longer rarely restores a lost
    /// majority.
    /// </summary>
    private static readonly TimeSpan QuorumTimeout = TimeSpan.FromSeconds(3);

    /// <summary>How long a failed controller lookup is remembered, so that consecutive checks do not each wait for the timeout.</summary>
    private static readonly TimeSpan QuorumMemory = TimeSpan.FromSeconds(3);

    /// <summary>How long a change waits for an active controller, which allows for an election on a busy machine.</summary>
    private static readonly TimeSpan ChangeTimeout = TimeSpan.FromSeconds(10);

    private readonly Dictionary<(string Address, NodeId? Broker), Task<BrokerConnection>> _connections = [];
    private readonly GapCollector _gaps = new();
    private readonly AsyncLocal<GapCollector?> _gapsOfCall = new();
    private BrokerConnection? _any;

    /// <summary>The bootstrap list. A broker that fails a call moves to the end.</summary>
    private volatile IReadOnlyList<PeerAddress> _candidates = access.Bootstrap;
    private ClusterMetadata? _brokers;
    private ClusterMetadata? _topics;
    private long _controllerMissedAt;
    private string? _clusterId = access.ClusterId;

    /// <summary>The bootstrap list, beginning with the broker that responds.</summary>
    public IEnumerable<PeerAddress> Addresses => _any is { } known ? _candidates.Prepend(known.Address).Distinct() : _candidates;

    /// <summary>The timeout of a request.</summary>
    public TimeSpan Timeout => access.Timeout;

    /// <summary>The timeout in ms, for requests that the broker itself times out.</summary>
    public int TimeoutMs => (int)Timeout.TotalMilliseconds;

    public TimeProvider Time => access.Time;

    public string ClientId => access.ClientId;

    internal ReadThrottle? Throttle => access.Throttle;

    public LeaderCalls Leaders => new(this);

    public CoordinatorCalls Coordinators => new(this);

    public GapCollector Gaps => _gapsOfCall.Value ?? _gaps;

    /// <summary>
    /// Runs calls, and returns their result with the unavailable parts of the cluster (gaps), including gaps not yet reported. Concurrent
    /// runs collect their gaps separately.
    /// </summary>
    public async Task<(TResult Result, ClusterGaps Gaps)> WithGapsAsync<TResult>(Func<Task<TResult>> calls)
    {
        var (outer, own) = (Gaps, new GapCollector());
        outer.MoveTo(own);
        _gapsOfCall.Value = own;
        try
        {
            return (await calls(), own.Take());
        }
        catch
        {
            // They may explain the failure.
            own.MoveTo(outer);
            throw;
        }
    }

    public WaitNotices Waits { get; } = new(onWait, access.Time);

    /// <summary>
    /// Opens a connection to any node, which the caller disposes. Throws <see cref="IOException"/> if it does not respond, and
    /// <see cref="OtherClusterException"/> if it belongs to another cluster.
    /// </summary>
    /// <param name="broker">The broker to reach if the address is a gateway; null for any broker.</param>
    public async Task<BrokerConnection> OpenAsync(PeerAddress address, TimeSpan timeout, NodeId? broker = null)
    {
        var connection = await BrokerConnection.OpenAsync(access, address, timeout, broker);
        try
        {
            var id = await connection.ReadClusterIdAsync();
            var expectedId = Interlocked.CompareExchange(ref _clusterId, id, comparand: null);
            return id is null || expectedId is null || id == expectedId
                ? connection
                : throw new OtherClusterException(address, id, expectedId);
        }
        catch
        {
            connection.Dispose();
            throw;
        }
    }

    /// <summary>The address at which this client reaches a broker.</summary>
    public PeerAddress AddressOf(BrokerInfo broker) =>
        broker.Id == access.LocalBroker ? access.Bootstrap[0]
        : _any is { Versions.IsGateway: true } gateway ? gateway.Address
        : broker.Address;

    /// <summary>
    /// Connects to the first broker of the bootstrap list that responds. The connection is not shared with the requests to leaders and
    /// coordinators: those may wait long, and a broker responds in order.
    /// </summary>
    public async Task<BrokerConnection> AnyAsync()
    {
        if (_any is { IsBroken: false } known)
            return known;
        var faults = new List<IOException>();
        var slow = new List<PeerAddress>();
        foreach (var address in _candidates)
        {
            try
            {
                return _any =
                    _candidates.Count > 1
                        ? await ConnectAsync(address, broker: null).WaitAsync(BootstrapTimeout, Time)
                        : await ConnectAsync(address, broker: null);
            }
            catch (IOException fault)
            {
                faults.Add(fault);
            }
            catch (TimeoutException)
            {
                slow.Add(address);
            }
        }

        foreach (var address in slow)
        {
            try
            {
                return _any = await ConnectAsync(address, broker: null);
            }
            catch (IOException fault)
            {
                faults.Add(fault);
            }
        }

        throw new NoBrokerException(faults);
    }

    /// <summary>
    /// Runs an idempotent call on any broker. If the connection breaks within the timeout, retries on another bootstrap broker. A gateway
    /// address may itself route the retry to another broker.
    /// </summary>
    public async Task<T> CallAnyAsync<T>(Func<BrokerConnection, Task<T>> call)
    {
        var delay = new RetryDelay(Time, Timeout);
        for (var attempt = 1; ; attempt++)
        {
            var any = await AnyAsync();
            try
            {
                return await call(any);
            }
            catch (IOException) when (attempt < _candidates.Count || any.Versions.IsGateway)
            {
                if (delay.IsOver)
                    throw;
                await delay.WaitAsync();
                _candidates = [.. _candidates.OrderBy(address => address == any.Address)];
                any.Dispose();
            }
        }
    }

    /// <summary>Sends an internal call to any broker. After a broken connection it tries another one, if the call is idempotent.</summary>
    public async Task<RpcResult<TResponse>> CallAnyAsync<TRequest, TResponse>(RpcCall<TRequest, TResponse> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse> =>
        call.Retry == RpcRetry.Idempotent
            ? await CallAnyAsync(any => any.Rpc.CallAsync(call, request))
            : await (await AnyAsync()).Rpc.CallAsync(call, request);

    public async Task<BrokerConnection> ConnectAsync(NodeId node)
    {
        _brokers ??= await DescribeAsync([]);
        if (!_brokers.Brokers.TryGetValue(node.Value, out var broker))
        {
            _brokers = await DescribeAsync([]);
            if (!_brokers.Brokers.TryGetValue(node.Value, out broker))
            {
                // For a moment the metadata has a leader that the controller has just fenced. Another one follows, as after a broken
                // connection.
                throw new IOException($"Broker {node} is not part of the cluster.");
            }
        }

        try
        {
            return await ConnectAsync(AddressOf(broker), node);
        }
        catch (IOException fault)
        {
            await NoteWrongAddressAsync(broker, fault);
            throw;
        }
    }

    /// <summary>
    /// Waits for an active controller, then connects to a broker that forwards metadata changes to it. Throws <see cref="AdminException"/>
    /// if no controller is elected in time.
    /// </summary>
    public async Task<BrokerConnection> ControllerAsync() =>
        await WaitForControllerAsync()
            ? await AnyAsync()
            : throw new AdminException("The controllers have no majority, so nothing can be changed.", AdminFault.NoController);

    /// <summary>Waits up to ten seconds for an active controller; returns false if none is elected.</summary>
    public async Task<bool> WaitForControllerAsync()
    {
        var delay = new RetryDelay(Time, Timeout < ChangeTimeout ? Timeout : ChangeTimeout);
        using var notice = Waits.Begin(() => Gaps.HasNoController ? "a majority of the controllers" : null);
        while (!await HasControllerAsync())
        {
            if (delay.IsOver)
                return false;
            await delay.WaitAsync();
            Volatile.Write(ref _controllerMissedAt, 0);
        }

        return true;
    }

    public async Task<QuorumInfo> DescribeQuorumAsync() =>
        await TryDescribeQuorumAsync()
        ?? throw (
            Gaps.HasNoController
                ? new AdminException("The controllers have no majority.", AdminFault.NoController)
                : new AdminException("This cluster does not describe its controllers.")
        );

    /// <summary>
    /// Returns whether there is an active controller, and records a gap if not. Returns true if the quorum is hidden from the caller.
    /// </summary>
    public async Task<bool> HasControllerAsync()
    {
        try
        {
            return await TryDescribeQuorumAsync() is not null || !Gaps.HasNoController;
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            // A user may change its own topics without any permission on the cluster.
            return true;
        }
    }

    /// <summary>
    /// Describes the controller quorum. Returns null and records a gap if it has no leader. Throws if the user lacks permission.
    /// </summary>
    public async Task<QuorumInfo?> TryDescribeQuorumAsync()
    {
        if (!(await AnyAsync()).Supports(ApiKey.DescribeQuorum))
            return null;
        if (Volatile.Read(ref _controllerMissedAt) is var missedAt and > 0 && Time.GetElapsedTime(missedAt) < QuorumMemory)
        {
            Gaps.HasNoController = true;
            return null;
        }

        try
        {
            var quorum = await CallAnyAsync(any => RequestQuorumAsync(any.Address));
            Gaps.HasNoController = false;
            return quorum;
        }
        catch (Exception e)
            when (e
                    is IOException
                        or TimeoutException
                        or (AdminException { Error: not ErrorCode.ClusterAuthorizationFailed } and not NoBrokerException)
            )
        {
            Volatile.Write(ref _controllerMissedAt, Time.GetTimestamp());
            Gaps.HasNoController = true;
            return null;
        }
    }

    /// <summary>
    /// Asks one broker about the metadata quorum. Throws <see cref="TimeoutException"/> if the broker finds no controller, and
    /// <see cref="IOException"/> if the broker itself is gone.
    /// </summary>
    private async Task<QuorumInfo> RequestQuorumAsync(PeerAddress broker)
    {
        var timeout = Timeout < QuorumTimeout ? Timeout : QuorumTimeout;
        // A late response would hold up the next requests, so this one has its own connection.
        using var own = await OpenAsync(broker, timeout);
        using var response = await own.SendAsync(QuorumInfo.Request, timeout: System.Threading.Timeout.InfiniteTimeSpan)
            .WaitAsync(timeout, Time);
        return QuorumInfo.From(response.Body);
    }

    /// <summary>Connects to these brokers at the same time, and returns the ids of those that do not respond.</summary>
    public async Task<IReadOnlySet<int>> FindSilentAsync(IEnumerable<BrokerInfo> brokers)
    {
        var probes = await Task.WhenAll(
            brokers.Select(async broker => (Broker: broker, Fault: await ProbeAsync(AddressOf(broker), broker.Id)))
        );
        var silent = Array.FindAll(probes, probe => probe.Fault is not null);
        foreach (var (broker, fault) in silent)
            await NoteWrongAddressAsync(broker, fault!);
        return silent.Select(probe => probe.Broker.Id.Value).ToHashSet();
    }

    /// <summary>Records whether a broker is unreachable because its advertised address is wrong or leads to another cluster.</summary>
    private async Task NoteWrongAddressAsync(BrokerInfo silent, Exception fault)
    {
        if (_any is { IsBroken: false, Versions.IsGateway: false } any && silent.Id != access.LocalBroker)
            Gaps.WrongAddress ??= await WrongAdvertisedAddress.FindAsync(access, any, silent, fault);
    }

    /// <summary>Returns the ids of unfenced brokers that do not respond, and records them in <c>Gaps</c>.</summary>
    public async Task<IReadOnlySet<int>> FindSilentAsync()
    {
        var silent = await FindSilentAsync((_brokers ??= await DescribeAsync([])).Brokers.Values);
        foreach (var id in silent)
            Gaps.AddBroker(id);
        return silent;
    }

    /// <summary>Returns why the broker at an address does not respond; null if it does.</summary>
    private async Task<Exception?> ProbeAsync(PeerAddress address, NodeId broker)
    {
        try
        {
            await access.ResolveAsync(address);
            await ConnectAsync(address, broker).WaitAsync(Timeout < ProbeTimeout ? Timeout : ProbeTimeout, Time);
            return null;
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            return e;
        }
    }

    /// <summary>Returns a connection to an address, and opens one if necessary.</summary>
    /// <param name="broker">Null for the connection that asks for metadata.</param>
    private async Task<BrokerConnection> ConnectAsync(PeerAddress address, NodeId? broker)
    {
        Task<BrokerConnection> opening;
        lock (_connections)
        {
            if (
                !_connections.TryGetValue((address.ToString(), broker), out opening!)
                || opening.IsFaulted
                || (opening.IsCompletedSuccessfully && opening.Result.IsBroken)
            )
                _connections[(address.ToString(), broker)] = opening = OpenAsync(address, Timeout, broker);
        }

        return await opening;
    }

    /// <summary>Describes topics by name: null for all topics, an empty list for the brokers only. Never creates a topic.</summary>
    /// <param name="withHidden">
    /// Includes the topics of a restore or a standby, whose replicas exist although clients cannot use them.
    /// </param>
    public async Task<ClusterMetadata> DescribeAsync(IEnumerable<string>? topics, bool withHidden = false)
    {
        var request = new MetadataRequest
        {
            Topics = topics?.Select(topic => new MetadataRequest.MetadataRequestTopic { Name = topic }).ToList(),
            AllowAutoTopicCreation = false,
            WantsHidden = withHidden,
        };
        using var response = await CallAnyAsync(any => any.SendAsync(request));
        response.Body.ErrorCode.ThrowIfError("Metadata");
        _brokers = ClusterMetadata.From(response.Body);
        if (_brokers.Topics.Count > 0 && !withHidden)
            _topics = _brokers;
        return _brokers;
    }

    /// <summary>Describes one topic, or throws with the reason.</summary>
    /// <param name="expectedId">The topic id shown in a preview. The call fails if the topic has since been recreated.</param>
    public async Task<TopicInfo> RequireTopicAsync(string name, string? expectedId = null)
    {
        var topic = (await DescribeAsync([name])).Require(name);
        return expectedId is null || expectedId == $"{topic.Id}"
            ? topic
            : throw new AdminException($"Topic {name} was recreated since the preview: it has another id.");
    }

    /// <summary>Returns the cached metadata, refreshing it only if a requested topic is missing.</summary>
    public async Task<ClusterMetadata> DescribeCachedAsync(IReadOnlyCollection<string> topics) =>
        _topics is { } known && topics.All(known.Topics.ContainsKey) ? known : await DescribeAsync(topics);

    public void Dispose()
    {
        lock (_connections)
        {
            // Also those that are still being opened.
            foreach (var opening in _connections.Values)
                _ = opening.ContinueWith(
                    opened => opened.Result.Dispose(),
                    CancellationToken.None,
                    TaskContinuationOptions.OnlyOnRanToCompletion | TaskContinuationOptions.ExecuteSynchronously,
                    TaskScheduler.Default
                );
        }
    }
}

/// <summary>
/// Thrown when an address belongs to a node of another cluster. The mismatch is detected before any admin request is sent.
/// </summary>
public sealed class OtherClusterException(PeerAddress address, string clusterId, string expectedId)
    : IOException($"{address} belongs to cluster {clusterId}, and not to {expectedId}.")
{
    public string ClusterId => clusterId;
}

/// <summary>Thrown when no bootstrap broker responds. The failure may be transient.</summary>
/// <param name="faults">The connection error for each address.</param>
public sealed class NoBrokerException(IReadOnlyList<IOException> faults, AdminFault kind = AdminFault.Other)
    : AdminException(
        (faults.All(fault => fault is LoginException) ? "" : "No broker responds: ")
            + $"{string.Join("; ", faults.Select(fault => fault.Message.TrimEnd('.')))}.",
        kind
    )
{
    /// <summary>
    /// Whether a broker responded, but the handshake or authentication failed. Other clients may still be able to connect.
    /// </summary>
    public bool IsLoginRefused { get; } = faults.Any(fault => fault is LoginException);

    /// <summary>
    /// Whether every address failed to resolve or refused the connection. With other errors, the brokers may still be running.
    /// </summary>
    public bool HasNoListener { get; } =
        faults.All(fault =>
            fault.InnerException
                is SocketException { SocketErrorCode: SocketError.ConnectionRefused or SocketError.HostNotFound or SocketError.NoData }
        );
}
