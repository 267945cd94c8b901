namespace LogCluster.Core.Security;

/// <summary>
/// The subject of a quota (KIP-546): a user, a client id, both, or an address. A part is null if the entity does not have it.
/// </summary>
public readonly record struct QuotaEntity(string? User = null, string? ClientId = null, string? Ip = null)
{
    /// <summary>The name that stands for each user, client id or address without a quota of its own.</summary>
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

    /// <summary>The types and names of the entity as messages and records have them, where a null name is the default.</summary>
    public IEnumerable<(string Type, string? Name)> Parts =>
        from part in new[] { (Type: UserType, Name: User), (Type: ClientIdType, Name: ClientId), (Type: IpType, Name: Ip) }
        where part.Name is not null
        select (part.Type, part.Name == Default ? null : part.Name);

    public static bool IsType(string type) => type is UserType or ClientIdType or IpType;

    /// <summary>Sorts the parts of a response as Kafka does, because some clients take them by their position.</summary>
    public static int PlaceInResponse(string type) =>
        type switch
        {
            ClientIdType => 0,
            UserType => 1,
            _ => 2,
        };

    /// <summary>The reverse of <see cref="Parts"/>. Ignores unknown types; of two parts with one type the last counts.</summary>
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

/// <summary>Kafka's names of the quotas. Each is a rate for one second on one node.</summary>
public static class QuotaKeys
{
    public const string Produce = "producer_byte_rate";
    public const string Consume = "consumer_byte_rate";

    /// <summary>The share of time for requests, in which 100 is the whole time of one thread (KIP-124).</summary>
    public const string RequestTime = "request_percentage";

    /// <summary>Partitions created or deleted (KIP-599).</summary>
    public const string Mutations = "controller_mutation_rate";

    /// <summary>The connection rate, which is the only quota for IP addresses (KIP-612).</summary>
    public const string Connections = "connection_creation_rate";

    public static IReadOnlyList<string> All { get; } = [Produce, Consume, RequestTime, Mutations, Connections];
}

/// <summary>One limit, in the unit of its key; see <see cref="QuotaKeys"/>.</summary>
public readonly record struct Quota(QuotaEntity Entity, string Key, double Rate);
