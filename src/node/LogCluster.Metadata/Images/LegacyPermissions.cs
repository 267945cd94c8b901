using LogCluster.Core.Security;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Converts between catalog entries and the ACLs in which release 0.10 stores them. A cluster uses those ACLs until it is finalized, and
/// older backups contain them. A permission consists of one ACL that opens the virtual host, ACLs for its names and prefixes, and ACLs
/// whose names preserve the spelling of its patterns.
/// </summary>
public sealed class LegacyPermissions
{
    /// <summary>The ACL operations of each <see cref="PermissionKind"/>.</summary>
    private static readonly AclOperation[][] Operations =
    [
        [AclOperation.Read],
        [AclOperation.Write],
        [AclOperation.Create, AclOperation.Delete],
    ];

    /// <param name="credentials">The users that exist.</param>
    public LegacyPermissions(IEnumerable<Acl> acls, CredentialsImage credentials)
    {
        Generated = acls.GroupBy(KeyOf)
            .Where(same => same.Key is { } key && (key.Kind != CatalogKind.Permission || same.Contains(OpeningOf(key))))
            .SelectMany(same => same, (same, acl) => (Key: same.Key!.Value, Acl: acl))
            .ToLookup(one => one.Key, one => one.Acl);
        var named = Generated.Select(same => same.Key.User).ToHashSet(StringComparer.Ordinal);
        var users = credentials.Users.Keys.Where(user => named.Contains(user) || credentials.RabbitHashOf(user) is not null);
        Catalog = Generated
            .Select(same => same.Key)
            .Where(key => key.Kind != CatalogKind.User)
            .Concat(users.Select(user => new CatalogKey(CatalogKind.User, user)))
            .Aggregate(AmqpCatalog.Empty, (catalog, key) => catalog.With(EntryOf(key)));
    }

    /// <summary>The generated ACLs, by the entry that they represent.</summary>
    public ILookup<CatalogKey, Acl> Generated { get; }

    public AmqpCatalog Catalog { get; }

    /// <summary>Returns the ACLs that represent an entry. Throws <see cref="FormatException"/> if ACLs cannot express it.</summary>
    public static List<Acl> AclsOf(CatalogEntry entry) =>
        entry.Key.Kind switch
        {
            _ when entry.IsRemoval => [],
            CatalogKind.User or CatalogKind.Tags =>
            [
                .. entry.Values.Select(value => Allow(entry.Key.User, AclOperation.Describe, PrefixOf(entry.Key.Kind) + value)),
            ],
            CatalogKind.Permission => [OpeningOf(entry.Key), .. entry.Values.SelectMany((text, kind) => AclsOf(entry.Key, kind, text))],
            _ => throw new FormatException(
                $"setting a {AclWords.Of(entry.Key.Kind).Replace('-', ' ')} requires \"logctl cluster finalize\" first"
            ),
        };

    /// <summary>Returns the ACLs with which release 0.10 gives the default user every Kafka permission.</summary>
    public static List<Acl> AclsOfDefaultUser(string user)
    {
        var topics = Allow(user, AclOperation.All, Acl.Wildcard);
        return
        [
            topics,
            topics with
            {
                Type = ResourceType.Group,
            },
            topics with
            {
                Type = ResourceType.TransactionalId,
            },
            topics with
            {
                Type = ResourceType.Cluster,
                Name = Resource.Cluster.Name,
            },
        ];
    }

    private static IEnumerable<Acl> AclsOf(CatalogKey key, int kind, string pattern)
    {
        var ranges = PermissionPattern.Parse(pattern);
        var acls =
            from range in ranges
            from operation in Operations[kind]
            select Allow(key.User, operation, AmqpAclNames.Of(key.VirtualHost, range.Text), range.IsPrefix);
        return pattern == PermissionPattern.TextOf(ranges)
            ? acls
            : acls.Append(Allow(key.User, AclOperation.Describe, SpellingPrefixOf(key, kind) + pattern));
    }

    private static CatalogKey? KeyOf(Acl acl)
    {
        if (
            !AmqpAclNames.Includes(acl)
            || acl is not { Permission: PermissionType.Allow, Host: Acl.Wildcard }
            || Principal.TryParse(acl.Principal) is not { Type: Principal.UserType, Name: not ("" or Acl.Wildcard) and var user }
        )
            return null;
        return acl.Name.Split(':', 3) switch
        {
            ["amqp" or "amqp-pattern", var host, _] => new(CatalogKind.Permission, user, Uri.UnescapeDataString(host)),
            ["amqp-tag", ..] when acl.Pattern == PatternType.Literal => new(CatalogKind.Tags, user),
            ["amqp-installed", ..] => new(CatalogKind.User, user),
            _ => null,
        };
    }

    private CatalogEntry EntryOf(CatalogKey key) =>
        key.Kind == CatalogKind.Permission
            ? new(key, [.. Operations.Select((_, kind) => PatternOf(key, kind))])
            : new(
                key,
                [
                    .. Below(PrefixOf(key.Kind), Generated[key])
                        .Select(name => name.Text)
                        .Distinct(StringComparer.Ordinal)
                        .Order(StringComparer.Ordinal),
                ]
            );

    /// <summary>Uses the saved spelling, unless somebody has edited the ACLs since.</summary>
    private string PatternOf(CatalogKey key, int kind)
    {
        var ranges = Below(AmqpAclNames.Of(key.VirtualHost), Generated[key].Where(acl => Array.Exists(Operations[kind], acl.Covers)))
            .ToHashSet();
        return Below(SpellingPrefixOf(key, kind), Generated[key]).Select(name => name.Text).FirstOrDefault(IsEquivalent)
            ?? PermissionPattern.TextOf(ranges);

        bool IsEquivalent(string pattern)
        {
            try
            {
                return ranges.SetEquals(PermissionPattern.Parse(pattern));
            }
            catch (FormatException)
            {
                return false;
            }
        }
    }

    private static IEnumerable<NameRange> Below(string prefix, IEnumerable<Acl> acls) =>
        from acl in acls
        where acl.Name.StartsWith(prefix, StringComparison.Ordinal)
        select new NameRange(acl.Name[prefix.Length..], acl.Pattern == PatternType.Prefixed);

    private static string PrefixOf(CatalogKind kind) => kind == CatalogKind.Tags ? AmqpAclNames.TagStart : AmqpAclNames.InstalledStart;

    private static string SpellingPrefixOf(CatalogKey key, int kind) =>
        $"{AmqpAclNames.OfPatterns(key.VirtualHost)}{AclWords.Of((PermissionKind)kind)}:";

    private static Acl OpeningOf(CatalogKey key) => Allow(key.User, AclOperation.Describe, AmqpAclNames.Of(key.VirtualHost));

    private static Acl Allow(string user, AclOperation operation, string name, bool isPrefix = false) =>
        new(
            ResourceType.Topic,
            name,
            isPrefix ? PatternType.Prefixed : PatternType.Literal,
            $"{Principal.User(user)}",
            Acl.Wildcard,
            operation,
            PermissionType.Allow
        );
}
