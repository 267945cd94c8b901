using LogCluster.Core;

namespace LogCluster.Protocol;

/// <summary>The table of Kafka APIs and their supported versions. Static and immutable, safe from any thread.</summary>
public static partial class ApiVersions
{
    /// <summary>Finds an API by its key; null for a key without a schema.</summary>
    public static ApiInfo? Find(short key) => IndexOf(key) is var index and >= 0 ? All[index] : null;

    public static ApiInfo Get(ApiKey key)
    {
        var index = IndexOf((short)key);
        Invariant.Check(index >= 0);
        return All[index];
    }

    /// <summary>The stable versions that a listener announces in ApiVersions, by key.</summary>
    public static List<ApiVersionsResponse.ApiVersion> Advertised(ApiListeners listener) =>
        [
            .. All.Where(api => api.Listeners.HasFlag(listener))
                .Select(api => new ApiVersionsResponse.ApiVersion
                {
                    ApiKey = (short)api.Key,
                    MinVersion = api.AdvertisedLowestVersion,
                    MaxVersion = api.HighestStableVersion,
                }),
        ];
}

/// <summary>The properties of one API. Immutable.</summary>
public sealed record ApiInfo(ApiKey Key, string Name)
{
    /// <summary>The sentinel used as the first flexible version of an API that has no flexible versions.</summary>
    public const short NeverFlexible = short.MaxValue;

    public required short LowestVersion { get; init; }

    public required short HighestVersion { get; init; }

    /// <summary>The newest version that ApiVersions announces.</summary>
    public required short HighestStableVersion { get; init; }

    /// <summary>
    /// The oldest version that ApiVersions announces. For Produce it is lower than the oldest supported one (KAFKA-18659).
    /// </summary>
    public required short AdvertisedLowestVersion { get; init; }

    public required short FirstFlexibleRequestVersion { get; init; }

    /// <summary>The first version whose response header has tagged fields; none for ApiVersions.</summary>
    public required short FirstFlexibleResponseVersion { get; init; }

    public required ApiListeners Listeners { get; init; }

    /// <summary>Whether a broker forwards the request to the controller (KIP-590).</summary>
    public bool IsForwardable { get; init; }

    /// <summary>Whether the request needs the ClusterAction permission.</summary>
    public bool IsClusterAction { get; init; }

    public bool Supports(short version) => version >= LowestVersion && version <= HighestStableVersion;

    public short RequestHeaderVersion(short version) => (short)(version >= FirstFlexibleRequestVersion ? 2 : 1);

    public short ResponseHeaderVersion(short version) => (short)(version >= FirstFlexibleResponseVersion ? 1 : 0);
}

/// <summary>The listeners that serve an API.</summary>
[Flags]
public enum ApiListeners
{
    None = 0,
    Broker = 1,
    Controller = 2,
}
