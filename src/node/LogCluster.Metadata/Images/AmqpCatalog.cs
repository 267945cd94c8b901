using System.Collections.Immutable;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>
/// The RabbitMQ users, tags, permissions, limits and global parameters of the cluster, stored as they were given
/// (docs/internals/access.md#rabbitmq-permissions). Immutable.
/// </summary>
public sealed class AmqpCatalog
{
    public const string AdministratorTag = "administrator";

    private static readonly ImmutableSortedDictionary<CatalogKey, CatalogEntry> NoEntries = ImmutableSortedDictionary.Create<
        CatalogKey,
        CatalogEntry
    >(
        Comparer<CatalogKey>.Create(
            (left, right) =>
                left.Kind != right.Kind ? left.Kind - right.Kind
                : left.VirtualHost != right.VirtualHost ? string.CompareOrdinal(left.VirtualHost, right.VirtualHost)
                : string.CompareOrdinal(left.Name, right.Name)
        )
    );

    private readonly ImmutableSortedDictionary<string, ImmutableSortedDictionary<CatalogKey, CatalogEntry>> _byUser;

    private AmqpCatalog(ImmutableSortedDictionary<string, ImmutableSortedDictionary<CatalogKey, CatalogEntry>> byUser) => _byUser = byUser;

    public static AmqpCatalog Empty { get; } =
        new(ImmutableSortedDictionary.Create<string, ImmutableSortedDictionary<CatalogKey, CatalogEntry>>(StringComparer.Ordinal));

    public bool IsEmpty => _byUser.IsEmpty;

    /// <summary>All entries, ordered by user.</summary>
    public IEnumerable<CatalogEntry> Entries => _byUser.Values.SelectMany(entries => entries.Values);

    /// <summary>The tags that give access to the management API.</summary>
    public static IReadOnlyList<string> ManagementTags { get; } = ["management", "policymaker", "monitoring", AdministratorTag];

    public CatalogEntry? Find(CatalogKey key) => _byUser.GetValueOrDefault(key.User)?.GetValueOrDefault(key);

    public IEnumerable<CatalogEntry> EntriesOf(string user) => _byUser.GetValueOrDefault(user, NoEntries).Values;

    public bool HasUser(string user) => Find(new(CatalogKind.User, user)) is not null;

    public IReadOnlyList<string> TagsOf(string user) => Find(new(CatalogKind.Tags, user))?.Values ?? [];

    /// <summary>Adds, replaces or removes one entry.</summary>
    public AmqpCatalog With(CatalogEntry change)
    {
        var entries = _byUser.GetValueOrDefault(change.Key.User, NoEntries);
        entries = change.IsRemoval ? entries.Remove(change.Key) : entries.SetItem(change.Key, change);
        return new(entries.IsEmpty ? _byUser.Remove(change.Key.User) : _byUser.SetItem(change.Key.User, entries));
    }

    /// <summary>Returns whether applying a change would make no difference.</summary>
    public bool Reflects(CatalogEntry change) =>
        Find(change.Key) is { } stored
            ? !change.IsRemoval && stored.Values.SequenceEqual(change.Values, StringComparer.Ordinal)
            : change.IsRemoval;

    internal IEnumerable<IMetadataRecord> RecordsToRemove(string user) =>
        EntriesOf(user).Select(entry => CatalogEntry.Removal(entry.Key).ToRecord());
}

/// <summary>Identifies a catalog entry. Unused parts are empty. An entry is removed together with its user or its virtual host.</summary>
public readonly record struct CatalogKey(CatalogKind Kind, string User = "", string VirtualHost = "", string Name = "");

/// <summary>The kinds of catalog entries. The numeric values are persisted.</summary>
public enum CatalogKind
{
    /// <summary>A RabbitMQ user, with or without a password. The values are the salts of the passwords that node startup has set.</summary>
    User,

    /// <summary>The tags of a user.</summary>
    Tags,

    /// <summary>The patterns of a user in a virtual host, in the order of <see cref="PermissionKind"/>.</summary>
    Permission,

    /// <summary>A user's routing key patterns for the named topic exchange, in the order of <c>PermissionKind</c>.</summary>
    TopicPermission,

    /// <summary>The named limit of a user or a virtual host.</summary>
    Limit,

    /// <summary>The named global parameter, as JSON.</summary>
    GlobalParameter,

    /// <summary>Records that node startup created the named default user, so that a deleted one is not created again.</summary>
    DefaultUser,

    /// <summary>
    /// The permission that the named user had when the cluster reached <c>logcluster.version</c> 2. It applies only to the bindings,
    /// dead-lettering and policies that this user owns, so that they outlive the user. An empty virtual host stands for all.
    /// </summary>
    OwnerPermission,

    /// <summary>Protects a virtual host from deletion.</summary>
    DeletionProtection,
}

/// <summary>The patterns of a RabbitMQ permission. A topic permission has only the first two.</summary>
public enum PermissionKind
{
    Read,
    Write,
    Configure,
}
