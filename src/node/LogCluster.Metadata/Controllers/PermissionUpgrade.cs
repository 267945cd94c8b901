using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Replaces the ACLs that release 0.10 generated for RabbitMQ users with catalog entries. The controller applies it in the same batch that
/// finalizes release 0.11, and a restore applies it to the ACLs of an older backup. Pure.
/// </summary>
public sealed class PermissionUpgrade
{
    /// <summary>The origin of the security settings that a node derives from RabbitMQ settings alone.</summary>
    public const string RabbitDefaultsOrigin = "default for RabbitMQ's users";

    private readonly MetadataImage _image;
    private readonly NodeConfig _config;
    private readonly LegacyPermissions _legacy;
    private readonly List<string> _defaultUsers;
    private readonly HashSet<Acl> _removed;

    public PermissionUpgrade(MetadataImage image, NodeConfig config)
    {
        var acls = image.Acls.ById.Values.ToHashSet();
        (_image, _config, _legacy) = (image, config, new(image.Acls.ById.Values, image.Credentials));
        var grantedAll = image
            .Acls.Set.Of(ResourceType.Cluster)
            .Select(acl => Principal.TryParse(acl.Principal)?.Name ?? "")
            .Distinct(StringComparer.Ordinal)
            .Where(user => user != Acl.Wildcard && acls.IsSupersetOf(LegacyPermissions.AclsOfDefaultUser(user)));
        // Those ACLs outlasted a deleted default user. A user that an operator created and granted the same ACLs keeps them.
        _defaultUsers =
            UsesRabbitDefaults(config) && config.AmqpAdministratorManagesCluster
                ?
                [
                    .. grantedAll.Where(user =>
                        _legacy.Generated.Contains(new(CatalogKind.User, user)) || !image.Credentials.Users.ContainsKey(user)
                    ),
                ]
                : [];
        _removed = [.. _legacy.Generated.SelectMany(same => same), .. _defaultUsers.SelectMany(LegacyPermissions.AclsOfDefaultUser)];
    }

    private IEnumerable<CatalogEntry> Permissions => _legacy.Catalog.Entries.Where(entry => entry.Key.Kind == CatalogKind.Permission);

    private IEnumerable<string> Users =>
        _legacy.Catalog.Entries.Select(entry => entry.Key.User).Union(_defaultUsers, StringComparer.Ordinal);

    /// <summary>Returns whether RabbitMQ settings alone enabled authentication on this node.</summary>
    public static bool UsesRabbitDefaults(NodeConfig config) => config.Effective("authorizer.class.name").Origin == RabbitDefaultsOrigin;

    public IEnumerable<IMetadataRecord> Records()
    {
        IEnumerable<CatalogEntry> entries =
        [
            .. _legacy.Catalog.Entries,
            .. _defaultUsers.Select(user => new CatalogEntry(new(CatalogKind.DefaultUser, Name: user))),
            .. Permissions.Select(entry => new CatalogEntry(
                new(CatalogKind.OwnerPermission, "", entry.Key.VirtualHost, entry.Key.User),
                entry.Values
            )),
            .. Users
                .Where(IsAdministrator)
                .Union(_defaultUsers, StringComparer.Ordinal)
                .Select(user => CatalogEntry.FullPermission(new(CatalogKind.OwnerPermission, Name: user))),
        ];
        return
        [
            .. entries.Select(entry => entry.ToRecord()),
            .. _image
                .Acls.ById.Where(acl => _removed.Contains(acl.Value))
                .Select(acl => new RemoveAccessControlEntryRecord { Id = acl.Key }),
        ];
    }

    /// <summary>Describes each change of access, as a clause whose subject is the user.</summary>
    public IEnumerable<(string User, string Change)> Preview()
    {
        var withAcls = _image
            .Acls.ById.Values.Where(acl => acl.Permission == PermissionType.Allow && !AmqpAclNames.Includes(acl) && !_removed.Contains(acl))
            .Select(acl => Principal.TryParse(acl.Principal)?.Name)
            .ToHashSet(StringComparer.Ordinal);
        return Users.SelectMany(user => ChangesOf(user, withAcls.Contains(user)), (user, change) => (user, change));
    }

    private IEnumerable<string> ChangesOf(string user, bool hasKafkaAcls)
    {
        var permissions = _legacy.Catalog.EntriesOf(user).Where(entry => entry.Key.Kind == CatalogKind.Permission).ToList();
        if (_defaultUsers.Contains(user))
        {
            yield return IsAdministrator(user)
                ? "keeps cluster administration and access to all topics only while it has the administrator tag"
                : "loses cluster administration and access to all topics, because it lacks the administrator tag";
            foreach (
                var host in _config.AmqpVirtualHosts.Except(permissions.Select(entry => entry.Key.VirtualHost), StringComparer.Ordinal)
            )
                yield return $"loses access to virtual host '{host}', in which it has no permission";
        }
        else if (IsAdministrator(user) && _config.AmqpAdministratorManagesCluster)
        {
            yield return "gains cluster administration and access to all topics through its administrator tag";
        }
        var hasHash = _image.Credentials.RabbitHashOf(user) is not null;
        if (
            _legacy.Catalog.HasUser(user)
            && !_legacy.Catalog.TagsOf(user).Intersect(AmqpCatalog.ManagementTags, StringComparer.Ordinal).Any()
            && hasHash == hasKafkaAcls
        )
            yield return hasKafkaAcls
                ? "gains management API access, because it has Kafka ACLs"
                : "loses management API access, because it has neither a management tag nor Kafka ACLs";
        foreach (var permission in permissions)
        {
            var (host, read, configure) = (
                permission.Key.VirtualHost,
                permission.Values[(int)PermissionKind.Read],
                permission.Values[(int)PermissionKind.Configure]
            );
            yield return $"can list the queues of virtual host '{host}'"
                + (read is "" or "^$" ? "" : $", and peek and skip in those that match '{read}'");
            if (configure != CatalogEntry.AnyName && permission.Values.Any(other => other != configure && other is not ("" or "^$")))
                yield return $"can redeclare queues and exchanges in '{host}' only if they match its configure pattern '{configure}'";
        }
    }

    private bool IsAdministrator(string user) =>
        _legacy.Catalog.TagsOf(user).Contains(AmqpCatalog.AdministratorTag, StringComparer.Ordinal);
}
