namespace LogCluster.Core.Security;

/// <summary>
/// Maps resource names to tenants. For example, the user <c>shop</c> owns all topics, groups and transactional ids that begin with "shop.".
/// </summary>
public static class Tenants
{
    public static string PrefixOf(string tenant) => $"{tenant}.";

    /// <summary>Returns the tenant prefix of a name: the text before its first dot. Returns null if there is no prefix.</summary>
    public static string? Of(string name) => name.IndexOf('.', StringComparison.Ordinal) is > 0 and var dot ? name[..dot] : null;

    /// <summary>
    /// Returns the user to charge for a resource's memory when no other user is known. Names without a tenant prefix share the anonymous
    /// user.
    /// </summary>
    public static Principal UserOf(string name) => Of(name) is { } tenant ? Principal.User(tenant) : Principal.Anonymous;
}

/// <summary>
/// The LogCluster quota keys that limit the number of resources with a tenant's prefix, for every creator. Kafka reads these quotas
/// but ignores them.
/// </summary>
public static class LimitKeys
{
    /// <summary>The key that limits the total partitions of a tenant's topics across the cluster.</summary>
    public const string Partitions = "partition_limit";

    /// <summary>The key that limits the number of a tenant's groups. This limit and the following limits apply per broker.</summary>
    public const string Groups = "group_limit";

    /// <summary>The key that limits the number of committed offsets in a tenant's groups.</summary>
    public const string Offsets = "offset_limit";

    /// <summary>
    /// The key that limits the idempotent producers tracked by a tenant's partitions. A producer counts once per partition.
    /// </summary>
    public const string Producers = "producer_limit";

    public const string TransactionalIds = "transactional_id_limit";

    public static IReadOnlyList<string> All { get; } = [Partitions, Groups, Offsets, Producers, TransactionalIds];
}

/// <summary>The maximum number of resources of one kind for a tenant. Only new resources are rejected.</summary>
/// <param name="Key">One of <see cref="LimitKeys"/>.</param>
public sealed record TenantLimit(string Tenant, string Key, long CountMax)
{
    /// <summary>The error for a request that exceeds the limit. Clients do not retry this error.</summary>
    public Fault Refusal =>
        new(ErrorCode.PolicyViolation, $"The names with the prefix '{Tenants.PrefixOf(Tenant)}' would exceed their {Key} of {CountMax}.");
}
