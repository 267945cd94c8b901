namespace LogCluster.Core.Security;

/// <summary>The tenant shop is a user who owns all names of topics, groups and transactional ids that begin with "shop.".</summary>
public static class Tenants
{
    public static string PrefixOf(string tenant) => $"{tenant}.";

    /// <summary>The tenant that would own a name; null for a name without a prefix.</summary>
    public static string? Of(string name) => name.IndexOf('.', StringComparison.Ordinal) is > 0 and var dot ? name[..dot] : null;

    /// <summary>The user whose share of memory counts for a name, if no other is known. Names without a prefix have one together.</summary>
    public static Principal UserOf(string name) => Of(name) is { } tenant ? Principal.User(tenant) : Principal.Anonymous;
}

/// <summary>
/// Our own keys among the quotas of a user. Each limits how many things may exist below the prefix of that tenant, made by any user.
/// Kafka reads such a quota, and ignores it.
/// </summary>
public static class LimitKeys
{
    /// <summary>The partitions of its topics, in the whole cluster.</summary>
    public const string Partitions = "partition_limit";

    /// <summary>On each broker, like the next ones.</summary>
    public const string Groups = "group_limit";

    /// <summary>The committed offsets of its groups.</summary>
    public const string Offsets = "offset_limit";

    /// <summary>The idempotent producers that the partitions of its topics remember. A producer counts for each partition.</summary>
    public const string Producers = "producer_limit";

    public const string TransactionalIds = "transactional_id_limit";

    public static IReadOnlyList<string> All { get; } = [Partitions, Groups, Offsets, Producers, TransactionalIds];
}

/// <summary>How many things of one kind a tenant may have. It refuses only new ones.</summary>
/// <param name="Key">One of <see cref="LimitKeys"/>.</param>
public sealed record TenantLimit(string Tenant, string Key, long CountMax)
{
    /// <summary>Clients do not retry this error.</summary>
    public Fault Refusal =>
        new(ErrorCode.PolicyViolation, $"The names with the prefix '{Tenants.PrefixOf(Tenant)}' would exceed their {Key} of {CountMax}.");
}
