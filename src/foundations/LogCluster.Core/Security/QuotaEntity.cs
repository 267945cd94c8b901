namespace LogCluster.Core.Security;

/// <summary>
/// The subject of a quota (KIP-546): a user, a client id, both, or an address. A part is null if the entity does not have it.
/// </summary>
public readonly record struct QuotaEntity(string? User = null, string? ClientId = null, string? Ip = null)
{
    /// <summary>The name of the default entity, which applies to every user, client id or address without its own quota.</summary>
    public const string Default = "";

    public const string UserType = "user";
    public const string ClientIdType = "client-id";
    public const string IpType = "ip";

    public static IComparer<QuotaEntity> Order { get; } =
        Comparer<QuotaEntity>.Create(
            (left, right) =>
                left.User != right.User ? string.CompareOrdinal(left.User, right.User)
                : left.ClientId != right.ClientId ? string.CompareOrdinal(left.ClientId, right.ClientId)
                : string.CompareOrdinal(left.Ip, right.Ip)
        );

    /// <summary>
    /// The entity's (type, name) pairs, as used in protocol messages and metadata records. A null name means the default entity.
    /// </summary>
    public IEnumerable<(string Type, string? Name)> Parts =>
        from part in new[] { (Type: UserType, Name: User), (Type: ClientIdType, Name: ClientId), (Type: IpType, Name: Ip) }
        where part.Name is not null
        select (part.Type, part.Name == Default ? null : part.Name);

    public static bool IsType(string type) => type is UserType or ClientIdType or IpType;

    /// <summary>
    /// Returns the sort key of an entity type in a response. The order matches Kafka's, because some clients read parts by position.
    /// </summary>
    public static int PlaceInResponse(string type) =>
        type switch
        {
            ClientIdType => 0,
            UserType => 1,
            _ => 2,
        };

    /// <summary>Builds an entity from its <see cref="Parts"/>. Unknown types are ignored; if a type repeats, the last part wins.</summary>
    public static QuotaEntity Of(IEnumerable<(string Type, string? Name)> parts) =>
        parts.Aggregate(default(QuotaEntity), (entity, part) => part.Type switch
            {
                UserType => entity with { User = part.Name ?? Default },
                ClientIdType => entity with { ClientId = part.Name ?? Default },
                IpType => entity with { Ip = part.Name ?? Default },
                _ => entity,
            });

    /// <summary>Formats the entity, for example as <c>user/shop client-id/*</c>.</summary>
    public override string ToString() => string.Join(' ', Parts.Select(part => $"{part.Type}/{part.Name ?? "*"}"));
}

/// <summary>The Kafka quota keys. Each quota is a per-second rate on one node.</summary>
public static class QuotaKeys
{
    public const string Produce = "producer_byte_rate";
    public const string Consume = "consumer_byte_rate";

    /// <summary>The quota for request processing time, as a percentage of one thread (KIP-124).</summary>
    public const string RequestTime = "request_percentage";

    /// <summary>The quota for partitions created or deleted per second (KIP-599).</summary>
    public const string Mutations = "controller_mutation_rate";

    /// <summary>The connection rate, which is the only quota for IP addresses (KIP-612).</summary>
    public const string Connections = "connection_creation_rate";

    public static IReadOnlyList<string> All { get; } = [Produce, Consume, RequestTime, Mutations, Connections];
}

/// <summary>One quota of an entity. The key determines the unit of the rate; see <see cref="QuotaKeys"/>.</summary>
public readonly record struct Quota(QuotaEntity Entity, string Key, double Rate);
