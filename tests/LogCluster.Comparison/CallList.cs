using LogCluster.Comparison.Brokers;
using LogCluster.Comparison.Responses;
using LogCluster.Protocol;

namespace LogCluster.Comparison;

/// <summary>All calls in their order. A call sees what earlier ones have changed.</summary>
internal sealed class CallList
{
    private static readonly ApiKey[] Reads =
    [
        ApiKey.Metadata,
        ApiKey.DescribeCluster,
        ApiKey.DescribeConfigs,
        ApiKey.ListConfigResources,
        ApiKey.DescribeTopicPartitions,
        ApiKey.DescribeLogDirs,
        ApiKey.ListOffsets,
        ApiKey.OffsetForLeaderEpoch,
        ApiKey.DescribeProducers,
        ApiKey.DescribeQuorum,
        ApiKey.ListPartitionReassignments,
        ApiKey.FindCoordinator,
        ApiKey.ApiVersions,
        ApiKey.OffsetFetch,
        ApiKey.ListGroups,
        ApiKey.DescribeGroups,
        ApiKey.ListTransactions,
        ApiKey.DescribeTransactions,
        ApiKey.DescribeClientQuotas,
        ApiKey.DescribeUserScramCredentials,
    ];

    private readonly List<Call> _calls = [];

    public IReadOnlyList<Call> Calls => _calls;

    /// <summary>Chooses the node for the simple calls that are added from now on.</summary>
    public Func<Peer, int> Asked { get; set; } = _ => 1;

    /// <summary>Adds a call that builds a request for each broker, from its earlier responses.</summary>
    public void Add<TRequest, TResponse>(
        string name,
        short version,
        RequestMaker<TRequest, TResponse> make,
        Action<Peer, TResponse>? remember = null,
        bool isOrdered = false
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        var asked = Asked;
        Add(TRequest.Key, version, name, peer => peer.At(asked(peer)).CallAsync(make(peer), version, isOrdered, remember));
    }

    /// <summary>Adds a call with the same request for both brokers.</summary>
    public void Add<TRequest, TResponse>(string name, short version, IRequest<TRequest, TResponse> request, bool isOrdered = false)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> => Add(name, version, _ => request, remember: null, isOrdered);

    /// <summary>Adds a call that sends several requests.</summary>
    public void Add(ApiKey api, short version, string name, Func<Peer, Task<ResponseLines>> run) =>
        _calls.Add(new Call(api, version, name, Reads.Contains(api), run));

    /// <summary>Adds a call that may wait for later ones. <see cref="End"/> compares its response.</summary>
    public void Begin<TRequest, TResponse>(
        string key,
        string name,
        short version,
        RequestMaker<TRequest, TResponse> make,
        Action<Peer, TResponse>? remember = null
    )
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse> =>
        _calls.Add(
            new Call(TRequest.Key, version, name, IsRead: false, peer => peer.BeginAsync(key, make(peer), version, remember))
            {
                Begins = key,
            }
        );

    /// <summary>Gives each broker time for the background work of the last call, where no read shows its end.</summary>
    public void Pause()
    {
        var last = _calls[^1];
        _calls[^1] = last with
        {
            Run = async peer =>
            {
                var response = await last.Run(peer);
                await RealTime.PassAsync(TimeSpan.FromSeconds(1));
                return response;
            },
        };
    }

    /// <summary>Demands a line in our response to the last call. An accepted difference alone would also let Kafka's value pass.</summary>
    public void Demand(string path, string value) => _calls[^1] = _calls[^1] with { Demanded = (path, value) };

    public void End(string key, string name)
    {
        var begun = _calls.FindLast(call => call.Begins == key)!;
        _calls.Add(begun with { Name = name, Begins = null, Run = peer => peer.EndAsync(key) });
    }

    /// <summary>Adds the same request in all versions that Kafka serves.</summary>
    public void AddVersions<TRequest, TResponse>(string name, short from, short to, VersionedRequestMaker<TRequest, TResponse> make)
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        for (var version = from; version <= to; version++)
        {
            var fixedVersion = version;
            Add(name, version, peer => make(fixedVersion, peer));
        }
    }
}

/// <summary>A request that both brokers get.</summary>
/// <param name="IsRead">True if the request changes nothing. Then it may be repeated until a broker shows an earlier change.</param>
internal sealed record Call(ApiKey Api, short Version, string Name, bool IsRead, Func<Peer, Task<ResponseLines>> Run)
{
    /// <summary>The key that a later call uses to get the response; null if the response does not wait.</summary>
    public string? Begins { get; init; }

    /// <summary>A line that our response must have, whatever Kafka says.</summary>
    public (string Path, string Value)? Demanded { get; init; }
}

/// <summary>Builds a request for one of the two brokers, from its earlier responses.</summary>
internal delegate IRequest<TRequest, TResponse> RequestMaker<TRequest, TResponse>(Peer peer)
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>;

/// <summary>Builds the same request in a given version.</summary>
internal delegate IRequest<TRequest, TResponse> VersionedRequestMaker<TRequest, TResponse>(short version, Peer peer)
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>;
