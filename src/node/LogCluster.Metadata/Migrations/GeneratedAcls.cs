using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Rules;

namespace LogCluster.Metadata.Migrations;

/// <summary>
/// Reads the topic ACLs in which release 0.10.0 stored RabbitMQ users. A permission consists of one ACL that opens the virtual host
/// (<c>amqp:HOST:</c>), ACLs for its names and prefixes (<c>amqp:HOST:NAME</c>), and ACLs that preserve the spelling of its patterns
/// (<c>amqp-pattern:HOST:KIND:PATTERN</c>). Further ACLs store the tags, and the passwords that node startup has set. Immutable.
/// </summary>
internal sealed class GeneratedAcls
{
    private const string InstalledStart = "amqp-installed:";

    /// <summary>The ACL operations of each <see cref="PermissionKind"/>.</summary>
    private static readonly AclOperation[][] Operations =
    [
        [AclOperation.Read],
        [AclOperation.Write],
        [AclOperation.Create, AclOperation.Delete],
    ];

    private readonly ILookup<CatalogKey, Acl> _byEntry;

    /// <summary>Selects the generated ACLs. Without the ACL that opens their virtual host, ACLs on queue names are an operator's.</summary>
    public GeneratedAcls(IEnumerable<Acl> acls) =>
        _byEntry = acls.GroupBy(KeyOf)
            .Where(same => same.Key is { } key && (key.Kind != CatalogKind.Permission || same.Contains(OpeningOf(key))))
            .SelectMany(same => same, (same, acl) => (Key: same.Key!.Value, Acl: acl))
            .ToLookup(one => one.Key, one => one.Acl);

    public IEnumerable<Acl> All => _byEntry.SelectMany(same => same);

    /// <summary>Returns the ACLs that gave a default user every Kafka permission.</summary>
    public static Acl[] OfDefaultUser(string user) =>
        [
            Allow(user, AclOperation.All, ResourceType.Topic, Acl.Wildcard),
            Allow(user, AclOperation.All, ResourceType.Group, Acl.Wildcard),
            Allow(user, AclOperation.All, ResourceType.TransactionalId, Acl.Wildcard),
            Allow(user, AclOperation.All, ResourceType.Cluster, Resource.Cluster.Name),
        ];

    /// <summary>Returns whether node startup has set a password of this user.</summary>
    public bool IsInstalled(string user) => _byEntry.Contains(new(CatalogKind.User, user));

    /// <summary>Returns the users, tags and permissions that the ACLs and the RabbitMQ password hashes represent.</summary>
    public List<CatalogEntry> EntriesOf(CredentialsImage credentials)
    {
        var named = _byEntry.Select(same => same.Key.User).ToHashSet(StringComparer.Ordinal);
        var users = credentials.Users.Keys.Where(user => named.Contains(user) || credentials.RabbitHashOf(user) is not null);
        return
        [
            .. users
                .Select(user => new CatalogKey(CatalogKind.User, user))
                .Concat(_byEntry.Select(same => same.Key).Where(key => key.Kind != CatalogKind.User))
                .Select(EntryOf),
        ];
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

    private CatalogEntry EntryOf(CatalogKey key)
    {
        if (key.Kind == CatalogKind.Permission)
            return new(key, [.. Enum.GetValues<PermissionKind>().Select(kind => PatternOf(key, kind))]);
        var names = Below(key.Kind == CatalogKind.Tags ? AmqpAclNames.TagStart : InstalledStart, _byEntry[key]);
        return new(key, [.. names.Select(name => name.Text).Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal)]);
    }

    /// <summary>Returns the saved spelling of a pattern, unless an operator has edited its ACLs since.</summary>
    private string PatternOf(CatalogKey key, PermissionKind kind)
    {
        var host = AmqpAclNames.Of(key.VirtualHost);
        var ranges = Below(host, _byEntry[key].Where(acl => Array.Exists(Operations[(int)kind], acl.Covers))).ToHashSet();
        var spellings = Below($"amqp-pattern:{host[AmqpAclNames.Start.Length..]}{AclWords.Of(kind)}:", _byEntry[key]);
        return spellings.Select(name => name.Text).FirstOrDefault(text => PermissionPattern.IsEquivalent(text, ranges))
            ?? PermissionPattern.TextOf(ranges);
    }

    private static IEnumerable<NameRange> Below(string prefix, IEnumerable<Acl> acls) =>
        from acl in acls
        where acl.Name.StartsWith(prefix, StringComparison.Ordinal)
        select new NameRange(acl.Name[prefix.Length..], acl.Pattern == PatternType.Prefixed);

    private static Acl OpeningOf(CatalogKey key) =>
        Allow(key.User, AclOperation.Describe, ResourceType.Topic, AmqpAclNames.Of(key.VirtualHost));

    private static Acl Allow(string user, AclOperation operation, ResourceType type, string name) =>
        new(type, name, PatternType.Literal, $"{Principal.User(user)}", Acl.Wildcard, operation, PermissionType.Allow);
}
