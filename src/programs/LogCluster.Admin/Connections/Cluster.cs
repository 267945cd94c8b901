using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Connections;

/// <summary>
/// Finds a cluster's brokers: first through the bootstrap list, and then from the metadata. Thread-safe; the owner disposes it.
/// </summary>
/// <param name="onWait">Receives a description of what a slow call is waiting for.</param>
public sealed class Cluster(ClusterAccess access, Action<string>? onWait = null) : IDisposable
{
    /// <summary>How long to wait for one bootstrap broker before trying the next.</summary>
    private static readonly TimeSpan BootstrapTimeout = TimeSpan.FromSeconds(3);

    private readonly GapCollector _gaps = new();
    private readonly AsyncLocal<GapCollector?> _gapsOfCall = new();
    private BrokerConnection? _any;

    /// <summary>The bootstrap list. A broker that fails a call moves to the end.</summary>
    private volatile IReadOnlyList<PeerAddress> _candidates = access.Bootstrap;
    private ClusterMetadata? _brokers;
    private ClusterMetadata? _topics;

    /// <summary>The bootstrap list, beginning with the broker that responds.</summary>
    public IEnumerable<PeerAddress> Addresses => _any is { } known ? _candidates.Prepend(known.Address).Distinct() : _candidates;

    /// <summary>The timeout of a request.</summary>
    public TimeSpan Timeout => access.Timeout;

    /// <summary>The timeout in ms, for requests that the broker itself times out.</summary>
    public int TimeoutMs => (int)Timeout.TotalMilliseconds;

    public TimeProvider Time => access.Time;

    public string ClientId => access.ClientId;

    internal ReadThrottle? Throttle => access.Throttle;

    public ConnectionPool Connections { get; } = new(access);

    public QuorumCalls Quorum => LazyInitializer.EnsureInitialized(ref field, () => new(this));

    public BrokerProbes Probes => new(this, access);

    /// <summary>The connection that <see cref="AnyAsync"/> has opened, if it still works.</summary>
    internal BrokerConnection? OpenBootstrapConnection => _any is { IsBroken: false } any ? any : null;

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
                        ? await Connections.GetAsync(address, broker: null).WaitAsync(BootstrapTimeout, Time)
                        : await Connections.GetAsync(address, broker: null);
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
                return _any = await Connections.GetAsync(address, broker: null);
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
        if (!(await DescribeBrokersCachedAsync()).Brokers.TryGetValue(node.Value, out var broker))
        {
            if (!(await DescribeAsync([])).Brokers.TryGetValue(node.Value, out broker))
            {
                // For a moment the metadata has a leader that the controller has just fenced. Another one follows, as after a broken
                // connection.
                throw new IOException($"Broker {node} is not part of the cluster.");
            }
        }

        try
        {
            return await Connections.GetAsync(AddressOf(broker), node);
        }
        catch (IOException fault)
        {
            await Probes.NoteWrongAddressAsync(broker, fault);
            throw;
        }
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

    internal async Task<ClusterMetadata> DescribeBrokersCachedAsync() => _brokers ?? await DescribeAsync([]);

    public void Dispose() => Connections.Dispose();
}
