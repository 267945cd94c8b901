using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>The grants of the cluster: its ACLs (KIP-801) and its RabbitMQ permissions. Immutable.</summary>
public sealed class AclImage
{
    private readonly Lazy<AclSet> _set;
    private readonly Lazy<ILookup<string, KeyValuePair<Uuid, Acl>>> _byPrincipal;

    private AclImage(ImmutableSortedDictionary<Uuid, Acl> byId, AmqpCatalog catalog, Lazy<AclSet>? set = null)
    {
        (ById, Catalog, _set) = (byId, catalog, set ?? new(() => new AclSet(byId.Values)));
        _byPrincipal = new(() => byId.ToLookup(entry => entry.Value.Principal, StringComparer.Ordinal));
    }

    public static AclImage Empty { get; } = new(ImmutableSortedDictionary<Uuid, Acl>.Empty, AmqpCatalog.Empty);

    public ImmutableSortedDictionary<Uuid, Acl> ById { get; }

    public AmqpCatalog Catalog { get; }

    /// <summary>The ACL set used for authorization. It is built lazily, so replaying many records builds it only once.</summary>
    public AclSet Set => _set.Value;

    /// <summary>Returns the ACLs that are deleted with a user, with their ids; see <see cref="UserGrants"/>.</summary>
    public IEnumerable<KeyValuePair<Uuid, Acl>> GrantsOf(string user) =>
        _byPrincipal.Value[$"{Principal.User(user)}"].Where(entry => UserGrants.Includes(user, entry.Value));

    /// <summary>Returns the image with an ACL or catalog record applied. Other records leave it unchanged.</summary>
    public AclImage With(IMetadataRecord record) =>
        record switch
        {
            AccessControlEntryRecord added => new(ById.SetItem(added.Id, AclOf(added)), Catalog),
            RemoveAccessControlEntryRecord removed => new(ById.Remove(removed.Id), Catalog),
            NoOpRecord { AmqpEntries: [_, ..] } => new(
                ById,
                CatalogEntry.In(record).Aggregate(Catalog, (catalog, entry) => catalog.With(entry)),
                _set
            ),
            _ => this,
        };

    /// <summary>Returns the records that recreate these ACLs and catalog entries in a snapshot.</summary>
    public IEnumerable<IMetadataRecord> Records() =>
        ById.Select(entry => RecordOf(entry.Key, entry.Value)).Concat<IMetadataRecord>(Catalog.Entries.Select(entry => entry.ToRecord()));

    public static AccessControlEntryRecord RecordOf(Uuid id, Acl acl) =>
        new()
        {
            Id = id,
            ResourceType = (sbyte)acl.Type,
            ResourceName = acl.Name,
            PatternType = (sbyte)acl.Pattern,
            Principal = acl.Principal,
            Host = acl.Host,
            Operation = (sbyte)acl.Operation,
            PermissionType = (sbyte)acl.Permission,
        };

    public static Acl AclOf(AccessControlEntryRecord record) =>
        new(
            (ResourceType)record.ResourceType,
            record.ResourceName,
            (PatternType)record.PatternType,
            record.Principal,
            record.Host,
            (AclOperation)record.Operation,
            (PermissionType)record.PermissionType
        );
}
