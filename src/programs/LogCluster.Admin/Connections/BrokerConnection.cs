using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Connections;

/// <summary>A connection to one broker, with the API versions that it supports. Thread-safe. Its cluster disposes it.</summary>
public sealed class BrokerConnection : IDisposable
{
    /// <summary>The DescribeCluster endpoint type that selects controllers (KIP-919).</summary>
    internal const sbyte ControllerEndpoints = 2;

    /// <summary>The first version that lists features, which Kafka 2.4 introduced. Older brokers get version 0.</summary>
    private const short ApiVersionsVersion = 3;

    /// <summary>The time within which a SASL listener is expected to disconnect an unauthenticated client.</summary>
    private static readonly TimeSpan RefusalTimeMax = TimeSpan.FromSeconds(1);

    private readonly ClusterAccess _access;

    private readonly BrokerClient _client;
    private readonly SortedDictionary<short, ApiVersionsResponse.ApiVersion> _supported;
    private readonly TimeSpan _timeout;
    private volatile bool _wasServed;

    private BrokerConnection(BrokerClient client, ClusterAccess access, PeerAddress address, ApiVersionsResponse versions, TimeSpan timeout)
    {
        _client = client;
        _access = access;
        Address = address;
        Versions = versions;
        _timeout = timeout;
        _supported = new(versions.ApiKeys.ToDictionary(api => api.ApiKey));
        Rpc = new ToolRpc(this);
    }

    /// <summary>Sends internal calls to this broker.</summary>
    public RpcClient Rpc { get; }

    public PeerAddress Address { get; }

    /// <summary>The broker's response to ApiVersions.</summary>
    public ApiVersionsResponse Versions { get; }

    /// <summary>The certificate that the broker has shown; null without TLS.</summary>
    public PeerCertificate? Certificate => _client.Certificate;

    public bool IsBroken => _client.IsBroken;

    /// <summary>
    /// Connects to a broker and requests its API versions. Throws <see cref="IOException"/> when there is no broker at the address.
    /// </summary>
    /// <param name="broker">The broker to reach if the address is a gateway; null for any broker.</param>
    public static async Task<BrokerConnection> OpenAsync(ClusterAccess access, PeerAddress address, TimeSpan timeout, NodeId? broker = null)
    {
        if (timeout < access.Timeout)
            await access.ResolveAsync(address);
        var client = await BrokerClient.ConnectAsync(access.Dialer, address, access.ClientId, access.Time, timeout);
        try
        {
            var request = Introduction(access.ClientId);
            (request.WantsProgram, request.WantsNodes, request.WantedNode) = (true, true, (broker ?? NodeId.None).Value);
            using var response = await client.SendAsync(request, ApiVersionsVersion, timeout);
            using var fallback =
                response.Body.ErrorCode == ErrorCode.UnsupportedVersion
                    ? await client.SendAsync(new ApiVersionsRequest(), version: 0, timeout)
                    : null;
            var versions = (fallback ?? response).Body;
            if (versions.ErrorCode != ErrorCode.None)
                throw new IOException($"{address} did not report its API versions: {versions.ErrorCode.Name()}.");
            return new BrokerConnection(client, access, address, versions, timeout);
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    public bool Supports(ApiKey key) => TryNegotiate(key, short.MaxValue) is not null;

    /// <summary>
    /// Returns the newest common version up to <paramref name="versionMax"/>. Throws <see cref="AdminException"/> if there is none.
    /// </summary>
    public short Negotiate(ApiKey key, short versionMax = short.MaxValue) =>
        TryNegotiate(key, versionMax)
        ?? throw new AdminException(
            $"{Address} does not support "
                + $"{key}{(_supported.ContainsKey((short)key) ? $" in a version that {_access.ClientId} supports" : "")}."
        );

    private short? TryNegotiate(ApiKey key, short versionMax)
    {
        if (!_supported.TryGetValue((short)key, out var theirs))
            return null;
        var ours = ApiVersions.Get(key);
        var version = Math.Min(Math.Min(ours.HighestStableVersion, theirs.MaxVersion), versionMax);
        return version >= Math.Max(ours.LowestVersion, theirs.MinVersion) ? version : null;
    }

    /// <summary>Sends a request in the newest common version. Throws <see cref="IOException"/> when the connection ends first.</summary>
    public Task<BrokerResponse<TResponse>> SendAsync<TRequest, TResponse>(
        IRequest<TRequest, TResponse> request,
        short versionMax = short.MaxValue,
        TimeSpan? timeout = null
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var response = _client.SendAsync(request, Negotiate(TRequest.Key, versionMax), timeout ?? _timeout);
        return _wasServed || _access.Dialer.Login is not null ? response : ExplainRefusalAsync(response);
    }

    /// <summary>
    /// Awaits the first response, and explains a disconnect caused by missing SASL authentication. A listener gives the reason only on
    /// request.
    /// </summary>
    private async Task<T> ExplainRefusalAsync<T>(Task<T> firstResponse)
    {
        var sentAt = _access.Time.GetTimestamp();
        try
        {
            var response = await firstResponse;
            _wasServed = true;
            return response;
        }
        catch (IOException) when (Supports(ApiKey.SaslHandshake) && _access.Time.GetElapsedTime(sentAt) < RefusalTimeMax)
        {
            using var probe = await BrokerClient.ConnectAsync(_access.Dialer, Address, _access.ClientId, _access.Time, RefusalTimeMax);
            using var offer = await probe.SendAsync(new SaslHandshakeRequest { Mechanism = "" }, version: 1, RefusalTimeMax);
            if (offer.Body.ErrorCode != ErrorCode.UnsupportedSaslMechanism)
                throw;
            throw new NoBrokerException(
                [new LoginException($"{Address} requires authentication with {string.Join(" or ", offer.Body.Mechanisms)}.")],
                AdminFault.CredentialsMissing
            );
        }
    }

    /// <summary>Sends a request that has no response: Produce with acks=0.</summary>
    public Task SendWithoutResponseAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short versionMax = short.MaxValue)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => _client.SendWithoutResponseAsync(request, Negotiate(TRequest.Key, versionMax));

    /// <summary>
    /// Requests all features of the broker. <see cref="Versions"/> omits features with minimum level 0, which ApiVersions v3 cannot
    /// represent.
    /// </summary>
    public async Task<ApiVersionsResponse> DescribeFeaturesAsync()
    {
        var request = Introduction(_access.ClientId);
        request.WantsProgram = true;
        using var response = await SendAsync(request);
        return response.Body;
    }

    /// <summary>Requests the node's cluster id; null if the node withholds it. Controllers report the id only to administrators.</summary>
    internal async Task<string?> ReadClusterIdAsync()
    {
        if (Supports(ApiKey.Metadata))
        {
            using var metadata = await SendAsync(new MetadataRequest { Topics = [], AllowAutoTopicCreation = false });
            return metadata.Body.ClusterId is { Length: > 0 } id ? id : null;
        }

        if (!Supports(ApiKey.DescribeCluster))
            return null;
        using var described = await SendAsync(new DescribeClusterRequest { EndpointType = ControllerEndpoints });
        return described.Body.ClusterId is { Length: > 0 } ofController ? ofController : null;
    }

    public void Dispose() => _client.Dispose();

    private static ApiVersionsRequest Introduction(string name) =>
        new() { ClientSoftwareName = name, ClientSoftwareVersion = typeof(BrokerConnection).Assembly.GetName().Version!.ToString(3) };

    private sealed class ToolRpc(BrokerConnection connection) : RpcClient
    {
        protected override async Task<RpcResult<IMessage>> SendAsync<TRequest, TResponse>(
            IRequest<TRequest, TResponse> carrier,
            short version,
            TimeSpan timeout,
            Func<TResponse, RpcResult<IMessage>> read
        )
        {
            if (!connection.Supports(TRequest.Key))
                return Unsupported;
            var factor = timeout.TotalSeconds / RpcCalls.AdminTimeoutSeconds;
            // A connection that was opened as a probe has a shorter timeout, which a slow call must not inherit.
            using var response = await connection.SendAsync(
                carrier,
                version,
                factor * (factor > 1 ? connection._access.Timeout : connection._timeout)
            );
            return read(response.Body);
        }
    }
}
