namespace LogCluster.Standby.Sources;

/// <summary>
/// Negotiates request versions with a source broker. Kafka-compatible services raise the version of each API separately. Callers name the
/// highest version that they support, and this class knows the lowest. Pure.
/// </summary>
internal static class SourceVersions
{
    /// <summary>The APIs that every source must offer, each with its lowest usable version.</summary>
    private static readonly (ApiKey Key, short Lowest)[] Required =
    [
        // Topic ids (KIP-516) distinguish a recreated topic from its predecessor.
        (ApiKey.Fetch, SourceClient.FetchVersion),
        (ApiKey.Metadata, 10),
        // Leader epochs (KIP-320) reveal a truncated source log.
        (ApiKey.ListOffsets, 4),
        (ApiKey.OffsetForLeaderEpoch, 3),
        (ApiKey.ListGroups, 0),
        (ApiKey.FindCoordinator, 0),
        (ApiKey.OffsetFetch, OffsetFetchLayouts.AllTopicsVersion),
        (ApiKey.DescribeConfigs, 1),
        (ApiKey.DescribeCluster, 0),
    ];

    /// <summary>Throws <see cref="PermanentFailureException"/> if a broker lacks a request that the standby sends.</summary>
    public static void Check(ApiVersionsResponse offered)
    {
        foreach (var (key, _) in Required)
            Negotiate(offered, key, ApiVersions.Get(key).HighestStableVersion);
    }

    /// <summary>Returns the highest common version of an API. Throws <see cref="PermanentFailureException"/> if there is none.</summary>
    public static short Negotiate(ApiVersionsResponse offered, ApiKey key, short highest)
    {
        var lowest = Math.Max(ApiVersions.Get(key).LowestVersion, Array.Find(Required, api => api.Key == key).Lowest);
        var theirs = offered.ApiKeys.Find(api => api.ApiKey == (short)key);
        var version = Math.Min(highest, theirs?.MaxVersion ?? short.MinValue);
        if (theirs is not null && version >= Math.Max(lowest, theirs.MinVersion))
            return version;
        var offer = theirs is null ? "lacks that request" : $"supports versions {theirs.MinVersion} to {theirs.MaxVersion}";
        throw new PermanentFailureException(
            $"the standby requires {key} version {lowest} or later, as in Apache Kafka 3.1, but the source {offer}"
        );
    }
}
