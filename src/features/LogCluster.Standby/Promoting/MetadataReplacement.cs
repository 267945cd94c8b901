using LogCluster.Backup.Restoring;
using LogCluster.Core.Security;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Computes the metadata records that make users, permissions, quotas and group settings equal to a sync point's. A restore only adds,
/// which would undo revocations. Super users and the nodes' own users keep their credentials and permissions.
/// </summary>
internal sealed class MetadataReplacement(StandbyContext node, StandbyState state, SyncPoint point, Selection saved)
{
    private readonly MetadataImage _image = node.Image;

    private readonly HashSet<Principal> _preserved =
    [
        .. node.Services.Authorizer.Policy?.SuperUsers ?? Enumerable.Empty<Principal>(),
        .. node.Runtime.Authentication.OwnUsers.Select(Principal.User),
    ];

    /// <summary>Returns whether a record removes a user, permission, quota or setting.</summary>
    public static bool IsRemoval(IMetadataRecord record) =>
        record
            is RemoveUserScramCredentialRecord
                or RemoveDelegationTokenRecord
                or RemoveAccessControlEntryRecord
                or ClientQuotaRecord { Remove: true }
                or ConfigRecord { Value: null }
        || CatalogEntry.In(record).Any(entry => entry.IsRemoval);

    /// <summary>
    /// Returns the access changes. Users are removed first and added last, so that none has wrong permissions in between.
    /// </summary>
    public List<IMetadataRecord> FindAccessChanges()
    {
        if (!state.WithUsers || !point.HasUsers)
            return [];
        var grants = saved.Metadata.Aggregate(AclImage.Empty, (acls, record) => acls.With(record));
        if (state.IsKafka)
            return [.. AclChanges(grants)];
        var users = point.Credentials.Select(MetadataRecordCodec.Read).Aggregate(CredentialsImage.Empty, (all, record) => all.With(record));
        return
        [
            .. UserRemovals(users),
            .. AclChanges(grants),
            .. CatalogChanges(grants.Catalog),
            .. QuotaChanges(),
            .. UserAdditions(users),
        ];
    }

    /// <summary>Describes what a promotion would remove; null for nothing.</summary>
    public string? DescribeRemovals()
    {
        var removals = FindAccessChanges().FindAll(IsRemoval);
        var users = removals.OfType<RemoveUserScramCredentialRecord>().Select(user => user.Name).Distinct(StringComparer.Ordinal).ToList();
        return removals is []
            ? null
            : $"A promotion removes {removals.Count} of this cluster's credentials, permissions and quotas, because the source lacks them"
                + (users is [] ? "." : $". This affects the users {Excerpt.OfNames(users)}.");
    }

    /// <summary>Returns the changes to the settings of these groups. The queue service maintains the queue id itself.</summary>
    public IEnumerable<IMetadataRecord> FindGroupChanges(IEnumerable<string> groups) =>
        from name in state.IsKafka ? [] : groups.Distinct(StringComparer.Ordinal)
        let resource = new ConfigResource(ConfigResource.GroupType, name)
        from change in RestoredRecords.ChangesTo([.. saved.Settings[resource]], resource, _image)
        where change.Name != AmqpTopics.QueueIdKey
        select change;

    private bool IsPreserved(string user) => _preserved.Contains(Principal.User(user));

    private IEnumerable<IMetadataRecord> UserRemovals(CredentialsImage wanted)
    {
        var local = _image.Credentials.Users.Where(user => !IsPreserved(user.Key)).ToList();
        var gone = local.Where(user => !wanted.Users.ContainsKey(user.Key)).Select(user => $"{Principal.User(user.Key)}").ToList();
        return
        [
            .. from token in _image.Credentials.Tokens.Values
            where gone.Contains(token.Owner)
            select new RemoveDelegationTokenRecord { TokenId = token.TokenId },
            .. from user in local
            from mechanism in user.Value.Keys
            where wanted.Users.GetValueOrDefault(user.Key)?.ContainsKey(mechanism) != true
            select new RemoveUserScramCredentialRecord { Name = user.Key, Mechanism = mechanism },
        ];
    }

    private IEnumerable<IMetadataRecord> UserAdditions(CredentialsImage wanted) =>
        wanted
            .Records()
            .OfType<UserScramCredentialRecord>()
            .Where(user => !IsPreserved(user.Name) || !_image.Credentials.Users.ContainsKey(user.Name));

    private IEnumerable<IMetadataRecord> AclChanges(AclImage wanted)
    {
        var kept = wanted.ById.Values.ToHashSet();
        return
        [
            .. from acl in wanted.ById.Values.Except(_image.Acls.ById.Values)
            orderby acl.Permission
            select AclImage.RecordOf(node.NewId(), acl),
            .. from acl in _image.Acls.ById
            where !kept.Contains(acl.Value) && !(Principal.TryParse(acl.Value.Principal) is { } owner && _preserved.Contains(owner))
            orderby acl.Value.Permission descending
            select new RemoveAccessControlEntryRecord { Id = acl.Key },
        ];
    }

    private IEnumerable<IMetadataRecord> CatalogChanges(AmqpCatalog wanted)
    {
        var removed = _image.Acls.Catalog.Entries.Where(entry => wanted.Find(entry.Key) is null && !IsPreserved(entry.Key.User));
        // Removing a user's entry may remove others with it, so all wanted entries are written.
        return removed.Select(entry => CatalogEntry.Removal(entry.Key)).Concat(wanted.Entries).Select(entry => entry.ToRecord());
    }

    private IEnumerable<IMetadataRecord> QuotaChanges()
    {
        var wanted = saved.Metadata.Aggregate(QuotaImage.Empty, (quotas, record) => quotas.With(record));
        var removed = _image.Quotas.All.Where(quota => wanted.Find(quota.Entity, quota.Key) is null);
        return removed.Select(quota => QuotaImage.RecordOf(quota.Entity, quota.Key, rate: null)).Concat(wanted.Records());
    }
}
