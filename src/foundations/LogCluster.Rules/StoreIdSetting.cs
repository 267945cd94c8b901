using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>The cluster-wide setting that identifies the object store of tiered storage (decision 0033).</summary>
public static class StoreIdSetting
{
    public const string Key = "logcluster.remote.log.storage.id";

    private const string AdoptionPrefix = "adopt:";

    /// <summary>Returns the value that instructs a broker to adopt its configured store without checking the segments.</summary>
    public static string AdoptionBy(NodeId broker) => $"{AdoptionPrefix}{broker}";

    /// <summary>Returns whether a value is a store id, and not empty or a pending adoption.</summary>
    public static bool IsId(string? value) => value is { Length: > 0 } && !value.StartsWith(AdoptionPrefix, StringComparison.Ordinal);
}
