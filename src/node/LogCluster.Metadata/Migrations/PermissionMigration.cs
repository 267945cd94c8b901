using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Migrations;

/// <summary>Replaces the ACLs that release 0.10.0 generated for RabbitMQ users with <see cref="AmqpCatalog"/> entries. Pure.</summary>
internal static class PermissionMigration
{
    /// <summary>Returns the records that add the catalog entries, and remove the generated ACLs. All other ACLs remain.</summary>
    public static List<IMetadataRecord> RecordsOf(AclImage acls, CredentialsImage credentials, NodeConfig config)
    {
        var generated = new GeneratedAcls(acls.ById.Values);
        var entries = generated.EntriesOf(credentials);
        var defaultUsers = FindDefaultUsers(acls, generated, credentials, config);
        HashSet<Acl> removed = [.. generated.All, .. defaultUsers.SelectMany(GeneratedAcls.OfDefaultUser)];
        IEnumerable<CatalogEntry> added =
        [
            .. entries,
            .. defaultUsers.Select(user => new CatalogEntry(new(CatalogKind.DefaultUser, Name: user))),
            .. OwnerPermissionsOf(entries, defaultUsers),
        ];
        return
        [
            .. added.Select(entry => entry.ToRecord()),
            .. acls.ById.Where(acl => removed.Contains(acl.Value)).Select(acl => new RemoveAccessControlEntryRecord { Id = acl.Key }),
        ];
    }

    /// <summary>
    /// Finds the users that node startup created from <c>RABBITMQ_DEFAULT_USER</c>, including deleted ones, whose ACLs remained. A user
    /// that an operator created and granted the same ACLs retains them.
    /// </summary>
    private static List<string> FindDefaultUsers(AclImage acls, GeneratedAcls generated, CredentialsImage credentials, NodeConfig config)
    {
        if (!config.UsesRabbitSecurityDefaults || !config.AmqpAdministratorManagesCluster)
            return [];
        var stored = acls.ById.Values.ToHashSet();
        return
        [
            .. acls
                .Set.Of(ResourceType.Cluster)
                .Select(acl => Principal.TryParse(acl.Principal)?.Name ?? "")
                .Distinct(StringComparer.Ordinal)
                .Where(user => user != Acl.Wildcard && stored.IsSupersetOf(GeneratedAcls.OfDefaultUser(user)))
                .Where(user => generated.IsInstalled(user) || !credentials.Users.ContainsKey(user)),
        ];
    }

    /// <summary>
    /// Release 0.10.0 stored the creator of each binding and policy as its owner. These entries let such routes outlive that user, as
    /// routes that a virtual host owns do.
    /// </summary>
    private static IEnumerable<CatalogEntry> OwnerPermissionsOf(List<CatalogEntry> entries, List<string> defaultUsers)
    {
        var inOneHost =
            from entry in entries
            where entry.Key.Kind == CatalogKind.Permission
            select new CatalogEntry(new(CatalogKind.OwnerPermission, "", entry.Key.VirtualHost, entry.Key.User), entry.Values);
        var administrators =
            from entry in entries
            where entry.Key.Kind == CatalogKind.Tags && entry.Values.Contains(AmqpCatalog.AdministratorTag, StringComparer.Ordinal)
            select entry.Key.User;
        return inOneHost.Concat(
            administrators
                .Union(defaultUsers, StringComparer.Ordinal)
                .Select(user => CatalogEntry.FullPermission(new(CatalogKind.OwnerPermission, Name: user)))
        );
    }
}
