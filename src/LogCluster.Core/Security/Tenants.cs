namespace LogCluster.Core.Security;

/// <summary>The tenant shop is a user who owns all names of topics, groups and transactional ids that begin with "shop.".</summary>
public static class Tenants
{
    public static string PrefixOf(string tenant) => $"{tenant}.";

    /// <summary>The tenant that would own a name; null for a name without a prefix.</summary>
    public static string? Of(string name) => name.IndexOf('.', StringComparison.Ordinal) is > 0 and var dot ? name[..dot] : null;
}
