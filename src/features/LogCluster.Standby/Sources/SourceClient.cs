using System.Collections.Concurrent;
using LogCluster.Networking;
using LogCluster.Node.Settings;
using LogCluster.Security;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Sources;

/// <summary>
/// Connects to the source cluster as an ordinary Kafka client. Requests throw <see cref="IOException"/>, also after the disposal.
/// Thread-safe.
/// </summary>
internal sealed class SourceClient : IDisposable
{
    /// <summary>The version of Kafka 3.1, which added topic ids (KIP-516). <see cref="SourceVersions"/> negotiates other APIs.</summary>
    public const short FetchVersion = 13;

    private const short MetadataVersion = 12;
    private const int AdvertisedMax = 10;
    private const string ClientId = "logcluster-standby";

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan MetadataTimeout = TimeSpan.FromSeconds(5);

    private readonly PeerClients<(bool IsForFetches, string Host, int Port)> _clients;
    private readonly ConcurrentDictionary<int, PeerAddress> _brokers = new();

    /// <summary>The API versions of each broker. A failed request drops them, because the broker may return with other software.</summary>
    private readonly ConcurrentDictionary<PeerAddress, ApiVersionsResponse> _versions = new();
    private volatile int _rotation;

    /// <summary>
    /// Creates a client without connecting. Throws <see cref="PermanentFailureException"/> for an invalid address or property.
    /// </summary>
    public SourceClient(StandbyContext node, StandbyState state, SourceConfig? config = null)
    {
        config ??= StandbyKeys.Decode<SourceConfig>(node.Image.ConfigsOf(ConfigResource.AllBrokers).GetValueOrDefault(StandbyKeys.Config));
        Security = PortableSecurity.Import(config.Properties.ConvertAll(one => (one.Name, one.Value)), node.Time);
        (State, Bootstrap) = (state, [.. state.Source.Split(',').Concat(state.Brokers).Select(Parse).Distinct()]);
        _clients = new(Security.Over(node.Runtime.Network.WithReceiveBudget(node.Memory)), ClientId, node.Time)
        {
            TimesOutOnSilence = true,
        };
    }

    public StandbyState State { get; }

    public ClientSecurity Security { get; }

    public IReadOnlyList<PeerAddress> Bootstrap { get; }

    /// <summary>The addresses of the first brokers that the source has listed.</summary>
    public List<string> Advertised => [.. Listed.Take(AdvertisedMax).Select(address => $"{address}")];

    private IEnumerable<PeerAddress> Listed => _brokers.ToArray().OrderBy(broker => broker.Key).Select(broker => broker.Value);

    /// <summary>The broker for requests that any broker can serve.</summary>
    public PeerAddress AnyBroker
    {
        get
        {
            var known = Bootstrap.Union(Listed).ToList();
            return known[(_rotation & int.MaxValue) % known.Count];
        }
    }

    /// <summary>Describes an error code of the source, as a clause.</summary>
    /// <param name="permission">The permission that the request requires, such as <c>READ on the topic</c>.</param>
    public static string Explain(ErrorCode error, string permission) =>
        error is ErrorCode.TopicAuthorizationFailed or ErrorCode.GroupAuthorizationFailed or ErrorCode.ClusterAuthorizationFailed
            ? $"the source user lacks {permission}"
            : $"the source responded with {error}";

    /// <summary>Throws for an error code, like <see cref="Failures.Check"/>.</summary>
    public static void Check(ErrorCode error, string permission) => Failures.Check(error, Explain(error, permission));

    /// <summary>Moves on to another broker, because the current one may be down or have stale metadata.</summary>
    public void Rotate() => _rotation++;

    /// <summary>Returns whether a failure shows that the source is running, but that TLS or authentication has failed.</summary>
    public static bool IsRejection(Exception failure) => failure is LoginException { IsUnanswered: false };

    /// <summary>Returns the address of a broker that an earlier Metadata response has listed; null if none has.</summary>
    public PeerAddress? AddressOf(int broker) => _brokers.TryGetValue(broker, out var address) ? address : null;

    /// <summary>Requests metadata from the first broker that responds. A null list selects all topics.</summary>
    public async Task<MetadataResponse> DescribeAsync(IReadOnlyCollection<string>? topics)
    {
        for (var left = Math.Max(Bootstrap.Count, 2) - 1; left > 0; left--)
        {
            try
            {
                return await DescribeAsync(AnyBroker, topics);
            }
            catch (Exception e) when (e.IsTransient() && !IsRejection(e))
            {
                Rotate();
            }
        }

        return await DescribeAsync(AnyBroker, topics);
    }

    /// <summary>
    /// Requests metadata from one broker. Throws <see cref="PermanentFailureException"/> if it belongs to another cluster.
    /// </summary>
    public async Task<MetadataResponse> DescribeAsync(PeerAddress broker, IEnumerable<string>? topics)
    {
        var request = new MetadataRequest
        {
            Topics = topics?.Select(name => new MetadataRequest.MetadataRequestTopic { Name = name }).ToList(),
            AllowAutoTopicCreation = false,
            IncludeTopicAuthorizedOperations = topics is null,
        };
        var response = await CallAsync(broker, request, MetadataVersion, MetadataTimeout);
        if (State.SourceClusterId.Length > 0 && response.ClusterId != State.SourceClusterId)
        {
            ClientOf(broker).Disconnect();
            throw new PermanentFailureException(
                $"{broker} belongs to cluster {response.ClusterId}, but the source is {State.SourceClusterId}"
            );
        }

        response.Brokers.ForEach(listed => _brokers[listed.NodeId] = new(listed.Host, listed.Port));
        return response;
    }

    /// <summary>Returns the API versions of a broker, and requests them on first use.</summary>
    public async Task<ApiVersionsResponse> VersionsOfAsync(PeerAddress broker)
    {
        if (_versions.TryGetValue(broker, out var known))
            return known;
        using var response = await ClientOf(broker).SendAsync(broker, NodeSoftware.NewRequest(), version: 3, MetadataTimeout);
        return _versions[broker] = response.Body;
    }

    /// <summary>Sends a request whose response has no byte fields.</summary>
    /// <param name="version">The highest version to use. Every LogCluster source supports it, so only others negotiate.</param>
    public async Task<TResponse> CallAsync<TRequest, TResponse>(
        PeerAddress broker,
        IRequest<TRequest, TResponse> request,
        short version,
        TimeSpan? timeout = null
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        if (State.IsKafka || _versions.ContainsKey(broker))
            version = SourceVersions.Negotiate(await VersionsOfAsync(broker), TRequest.Key, version);
        try
        {
            using var response = await ClientOf(broker).SendAsync(broker, request, version, timeout ?? RequestTimeout);
            return response.Body;
        }
        catch (IOException)
        {
            _versions.TryRemove(broker, out _);
            throw;
        }
    }

    /// <summary>Sends an internal call to a LogCluster source. A permanent error throws <see cref="PermanentFailureException"/>.</summary>
    public async Task<TResponse> CallAsync<TRequest, TResponse>(PeerAddress broker, RpcCall<TRequest, TResponse> call, TRequest request)
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        using var response = await ClientOf(broker).SendAsync(broker, call.WriteRequest(request), version: 0, call.Timeout);
        var result = call.ReadResponse(response.Body);
        if (result.Code == ErrorCode.ClusterAuthorizationFailed)
            Check(result.Code, "ALTER on the cluster");
        Failures.Check(result.Code, $"in the source cluster, {result.Error?.Message}");
        return result.Response!;
    }

    /// <summary>Sends a fetch on a connection of its own, because it may wait. The caller disposes the response.</summary>
    public Task<BrokerResponse<FetchResponse>> FetchAsync(PeerAddress broker, FetchRequest request) =>
        ClientOf(broker, isForFetches: true).SendAsync(broker, request, FetchVersion, RequestTimeout);

    public void Dispose() => _clients.Dispose();

    private static PeerAddress Parse(string address) =>
        ListenerSpec.TryParse($"SOURCE://{address.Trim()}") is { Address: { Host.Length: > 0, Port: > 0 } parsed }
            ? parsed
            : throw new PermanentFailureException($"the source address '{Excerpt.Of(address)}' must have the form HOST:PORT");

    private PeerClient ClientOf(PeerAddress broker, bool isForFetches = false) => _clients.For((isForFetches, broker.Host, broker.Port));
}
