using LogCluster.Cli.Output;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;

namespace LogCluster.Cli.Client;

/// <summary>A connection to one broker, with the API versions that it supports. Thread-safe. Its cluster disposes it.</summary>
internal sealed class BrokerConnection : IDisposable
{
    /// <summary>The first version that lists features. Every broker of Kafka 4 supports it.</summary>
    private const short ApiVersionsVersion = 3;

    private static readonly TcpNetwork Network = new(new TcpNetworkOptions { FrameBytesMax = int.MaxValue / 2 });

    private static readonly ApiVersionsRequest Introduction = new() { ClientSoftwareName = "logctl", ClientSoftwareVersion = "0.1.0" };

    private readonly BrokerClient _client;
    private readonly SortedDictionary<short, ApiVersionsResponse.ApiVersion> _supported;
    private readonly TimeSpan _timeout;

    private BrokerConnection(BrokerClient client, PeerAddress address, ApiVersionsResponse versions, TimeSpan timeout)
    {
        _client = client;
        Address = address;
        Versions = versions;
        _timeout = timeout;
        _supported = new(versions.ApiKeys.ToDictionary(api => api.ApiKey));
    }

    public PeerAddress Address { get; }

    /// <summary>The broker's response to ApiVersions.</summary>
    public ApiVersionsResponse Versions { get; }

    public bool IsBroken => _client.IsBroken;

    /// <summary>Throws <see cref="IOException"/> when there is no broker at the address.</summary>
    public static async Task<BrokerConnection> OpenAsync(PeerAddress address, string clientId, TimeSpan timeout)
    {
        var client = await BrokerClient.ConnectAsync(Network, address, clientId, TimeProvider.System, timeout);
        try
        {
            using var response = await client.SendAsync(Introduction, ApiVersionsVersion, timeout);
            if (response.Body.ErrorCode != ErrorCode.None)
                throw new IOException($"{address} did not report its API versions: {response.Body.ErrorCode.Name()}.");
            return new BrokerConnection(client, address, response.Body, timeout);
        }
        catch
        {
            client.Dispose();
            throw;
        }
    }

    public bool Supports(ApiKey key) => TryNegotiate(key, short.MaxValue) is not null;

    /// <summary>Returns the newest common version up to <paramref name="versionMax"/>. Fails the command if there is none.</summary>
    public short Negotiate(ApiKey key, short versionMax = short.MaxValue) =>
        TryNegotiate(key, versionMax)
        ?? throw new LogctlException(
            $"{Address} does not support {key}{(_supported.ContainsKey((short)key) ? " in a version that logctl supports" : "")}."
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
        where TResponse : IMessage<TResponse> => _client.SendAsync(request, Negotiate(TRequest.Key, versionMax), timeout ?? _timeout);

    /// <summary>Sends a request that has no response: Produce with acks=0.</summary>
    public Task SendWithoutResponseAsync<TRequest, TResponse>(IRequest<TRequest, TResponse> request, short versionMax = short.MaxValue)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse> => _client.SendWithoutResponseAsync(request, Negotiate(TRequest.Key, versionMax));

    /// <summary>All features of the broker. <see cref="Versions"/> lacks those that may be at level 0: version 3 cannot say that.</summary>
    public async Task<ApiVersionsResponse> DescribeFeaturesAsync()
    {
        using var response = await SendAsync(Introduction);
        return response.Body;
    }

    public void Dispose() => _client.Dispose();
}
