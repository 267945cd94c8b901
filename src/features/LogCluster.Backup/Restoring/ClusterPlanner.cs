using System.Collections.Immutable;
using LogCluster.Backup.Runtime;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Plans the cluster-wide part of a restore: users, ACLs, quotas and broker settings. By default, these are skipped if the cluster already
/// has topics. A saved permission may have been revoked since, and broker settings would affect existing topics.
/// </summary>
internal sealed class ClusterPlanner(BackupContext node, MetadataImage image, RestorePlan plan)
{
    private const string HostsKey = RestoreContents.HostsKey;
    private const string ClassicHostsKey = "amqp.classic.virtual.hosts";
    private const string QuorumHostsKey = "amqp.quorum.virtual.hosts";
    private const string HostNotesKey = "amqp.virtual.host.notes";
    private const int ListedGrantsMax = 5_000;

    private Selection Selection => plan.Selection;

    /// <summary>Whether the cluster has no topics besides incomplete restored ones, and is not the source of the backup.</summary>
    private bool IsEmpty => plan.Archive.Id != node.BackupId && !image.Topics.Values.Any(topic => BackupKeys.Covers(topic, image));

    public void Plan()
    {
        var isNewCluster = IsEmpty && Selection.Scope == RestoreScope.All;
        var saved = BrokerSettingsOf(Selection).Select(setting => (setting.Key, Value: (string?)setting.Value)).ToList();
        if (isNewCluster)
            plan.BrokerSettings.AddRange(saved.Where(setting => setting.Key != HostsKey));
        PlanVirtualHosts(isNewCluster);
        PlanTopicDefaults(BrokerSettingsOf(Selection), isNewCluster);
        if (!Selection.IsWide)
        {
            PlanHostAccess();
            return;
        }

        var permissions = Selection.Metadata.FindAll(plan.Contents.Includes);
        if (plan.Request.WithUsers == 1 || (plan.Request.WithUsers < 0 && isNewCluster))
            PlanAccess();
        else if (plan.Request.WithUsers < 0 && permissions.Count + plan.Point.UserCount > 0)
            plan.Report.Notes.Add("Users, ACLs and quotas are unchanged. To restore them from the backup, use --with-users.");
    }

    /// <summary>Turns the saved broker defaults into overrides of the restored topics, where this cluster's defaults differ.</summary>
    private void PlanTopicDefaults(ImmutableSortedDictionary<string, string> saved, bool isNewCluster)
    {
        var none = TopicConfigs.NoOverrides;
        var target = new TopicConfigs(
            isNewCluster ? node.Config.WithDynamic(none, image.ConfigsOf(ConfigResource.AllBrokers).SetItems(saved)) : node.Config,
            none
        );
        var defaults = FindTopicDefaults(Selection, target);
        var applied = new SortedSet<string>(StringComparer.Ordinal);
        foreach (var topic in plan.Topics)
        {
            foreach (var (name, value) in defaults.FindAll(one => !topic.Settings.Exists(own => own.Name == one.Name)))
            {
                topic.Settings.Add(ConfigResource.Topic(topic.Name).ToRecord(name, value));
                applied.Add($"{name}={value}");
            }
        }

        if (applied.Count > 0)
            plan.Report.Notes.Add($"The restored topics get the saved broker defaults as topic settings: {string.Join(", ", applied)}.");
        var current = image.ConfigsOf(ConfigResource.AllBrokers);
        var differing = saved
            .Keys.Where(key =>
                key != HostsKey && !plan.BrokerSettings.Contains((key, saved[key])) && saved[key] != current.GetValueOrDefault(key)
            )
            .ToList();
        if (!isNewCluster && Selection.Scope == RestoreScope.All && differing.Count > 0)
            plan.Report.Notes.Add($"The cluster is in use, so these broker settings are not restored: {string.Join(", ", differing)}.");
    }

    /// <summary>Returns the saved broker defaults of topic settings that differ from those of the target cluster.</summary>
    public static List<(string Name, string Value)> FindTopicDefaults(Selection selection, TopicConfigs target)
    {
        var (none, saved) = (TopicConfigs.NoOverrides, BrokerSettingsOf(selection));
        var source = new TopicConfigs(NodeConfig.Defaults.WithDynamic(none, saved), none);
        // The minimum ISR size depends on the size of this cluster.
        return ConfigTable
            .Of(ConfigScope.Topic)
            .Where(key => key.Name != "min.insync.replicas" && key.Synonyms.Any(saved.ContainsKey))
            .Select(key => (key.Name, Value: source.Text(key.Name)!))
            .UnionBy(
                selection
                    .Point.TopicDefaults.Where(one => InheritedDefaults.Keys.Contains(one.Name, StringComparer.Ordinal))
                    .Select(one => (one.Name, one.Value)),
                one => one.Name,
                StringComparer.Ordinal
            )
            .Where(one => InheritedDefaults.Overrides(one.Name, one.Value, target))
            .ToList();
    }

    /// <summary>
    /// Returns the saved cluster-wide settings. It omits a <c>min.insync.replicas</c> that a controller has stored, which would override
    /// this cluster's files and default permanently. Earlier releases stored 1 without an origin.
    /// </summary>
    private static ImmutableSortedDictionary<string, string> BrokerSettingsOf(Selection selection) =>
        selection
            .Settings[ConfigResource.AllBrokers]
            .Where(one => one is not ({ Name: MinInSync.Key, Value: "1" } or { MinInSyncOrigin: not (sbyte)MinInSyncOrigin.Operator }))
            .ToImmutableSortedDictionary(one => one.Name, one => one.Value ?? "", StringComparer.Ordinal);

    /// <summary>Plans the broker settings that add the missing virtual hosts.</summary>
    public void PlanVirtualHosts(bool isNewCluster)
    {
        if (plan.Contents.VirtualHosts.Except(node.Config.AmqpVirtualHosts, StringComparer.Ordinal).ToList() is not [_, ..] missing)
            return;
        Append(HostsKey, missing);
        // A new cluster gets the default queue types and the descriptions with the other broker settings.
        if (isNewCluster)
            return;
        Append(ClassicHostsKey, plan.Contents.BrokerListOf(ClassicHostsKey).FindAll(missing.Contains));
        Append(QuorumHostsKey, plan.Contents.BrokerListOf(QuorumHostsKey).FindAll(missing.Contains));
        Append(
            HostNotesKey,
            plan.Contents.BrokerListOf(HostNotesKey).FindAll(note => missing.Contains(Uri.UnescapeDataString(note.Split(':')[0])))
        );

        void Append(string key, List<string> entries)
        {
            if (entries.Count > 0)
                plan.BrokerSettings.Add((key, string.Join(',', node.Config.List(key).Union(entries, StringComparer.Ordinal))));
        }
    }

    /// <summary>Plans the restore of virtual host permissions and limits when only one queue is restored.</summary>
    private void PlanHostAccess()
    {
        var missing = SavedGrants().FindAll(record => !CatalogEntry.In(record).Any(IsSuperseded));
        if (missing.Count == 0 || plan.Request.WithUsers == 0)
            return;
        if (plan.Request.WithUsers == 1)
            plan.Access.AddRange(missing);
        plan.Report.Notes.Add(
            $"The virtual host lacks {missing.Count} of its saved permissions and limits. "
                + (plan.Request.WithUsers == 1 ? "The restore adds them." : "To add them, restore the queue with --with-users.")
        );
        ListAddedAccess();
    }

    /// <summary>Names each user, permission and quota that the restore adds, because an operator may have removed it on purpose.</summary>
    private void ListAddedAccess()
    {
        var added = RestoredRecords.MissingIn(image, plan.Access).SelectMany(Describe).Distinct(StringComparer.Ordinal).ToList();
        plan.Report.Notes.AddRange(added.Take(ListedGrantsMax).Select(change => $"Access change: {change}"));
        if (added.Count > ListedGrantsMax)
            plan.Report.Notes.Add($"Warning: {added.Count - ListedGrantsMax} more access changes are not listed.");

        static IEnumerable<string> Describe(IMetadataRecord record) =>
            record switch
            {
                UserScramCredentialRecord user => [$"create the user {user.Name} with the saved password"],
                AccessControlEntryRecord acl => [$"add the ACL {AclImage.AclOf(acl)}"],
                ClientQuotaRecord quota => [$"set the quota {quota.Key} of {QuotaImage.EntityOf(quota)}"],
                _ => CatalogEntry.In(record).Select(entry => $"{entry}"),
            };
    }

    private void PlanAccess()
    {
        var credentials = OpenCredentials();
        var permissions = SavedGrants();
        var entryCount = permissions.OfType<NoOpRecord>().Count();
        plan.Access.AddRange([
            .. credentials.Where(plan.Contents.Includes),
            .. permissions.Where(record => !CatalogEntry.In(record).Any(IsSuperseded)),
        ]);
        if (
            plan
                .Access.OfType<UserScramCredentialRecord>()
                .Select(user => user.Name)
                .Intersect(image.Credentials.Users.Keys, StringComparer.Ordinal)
                .ToList()
            is [_, ..] existing
        )
            plan.Report.Notes.Add($"These users already exist and keep their current passwords: {Excerpt.OfNames(existing)}.");
        var userCount = plan.Access.OfType<UserScramCredentialRecord>().DistinctBy(user => user.Name, StringComparer.Ordinal).Count();
        var (aclCount, quotaCount) = (
            permissions.OfType<AccessControlEntryRecord>().Count(),
            permissions.OfType<ClientQuotaRecord>().Count()
        );
        if (plan.Access.Count > 0)
            plan.Report.Notes.Add(
                $"{Plural.Of(userCount, "user")}, {Plural.Of(aclCount, "ACL")} and {Plural.Of(quotaCount, "quota")} "
                    + "are added where the cluster lacks them."
                    + (entryCount > 0 ? " So are RabbitMQ tags, permissions, limits and global parameters." : "")
            );
        if (!IsEmpty || plan.Request.WithUsers == 1)
            ListAddedAccess();
    }

    /// <summary>Returns the saved permissions and quotas within the restore's scope.</summary>
    private List<IMetadataRecord> SavedGrants()
    {
        var grants = Selection.Metadata.Aggregate(AclImage.Empty, (acls, record) => acls.With(record));
        return [.. grants.Records().Concat(Selection.Metadata.OfType<ClientQuotaRecord>()).Where(plan.Contents.Includes).Where(HasUser)];

        // The restore of a queue creates no users, and a later user of the same name must not inherit a permission.
        bool HasUser(IMetadataRecord record) =>
            Selection.IsWide
            || CatalogEntry
                .In(record)
                .Select(entry => entry.Key.User)
                .All(user =>
                    user.Length == 0
                    || image.Credentials.Users.ContainsKey(user)
                    || image.Acls.Catalog.Find(new(CatalogKind.User, user)) is not null
                );
    }

    private List<IMetadataRecord> OpenCredentials()
    {
        if (plan.Point.Credentials.IsEmpty)
        {
            if (plan.Point.UserCount > 0)
                plan.Report.Notes.Add(
                    "The backup was created without a key, so it contains no credentials. Set new passwords for the users."
                );
            return [];
        }

        if (plan.Key.Length == 0)
        {
            plan.Report.Notes.Add("User credentials are not restored without the key. Add --key-file, or --without-users.");
            return [];
        }

        return SavedMetadata.CredentialsOf(plan.Point, plan.Key)
            ?? throw new PermanentFailureException(
                "the key does not decrypt the user credentials; check --key-file, or add --without-users"
            );
    }

    /// <summary>Describes the saved users, ACLs and quotas in the scope that the cluster lacks.</summary>
    public IEnumerable<string> FindMissingAccess()
    {
        if (plan.Request.WithUsers == 0 || (!Selection.IsWide && plan.Request.WithUsers < 0))
            yield break;
        const string Remedy = "Use --with-users to restore them, or --without-users to omit them.";
        var users = image.Credentials.Users;
        var userCount = plan
            .Point.UserHashes.Except(users.Keys.Select(SavedMetadata.HashOf))
            .Count(hash => Selection.Scope == RestoreScope.All || (Selection.IsWide && hash == SavedMetadata.HashOf(plan.Request.Name)));
        if (userCount > 0 && !plan.Point.Credentials.IsEmpty)
            yield return $"The cluster lacks the credentials of {Plural.Of(userCount, "user")}, which require the key. {Remedy}";
        else if (userCount > 0 && plan.Request.WithUsers == 1)
            yield return $"The cluster lacks {Plural.Of(userCount, "user")}, because a backup without a key contains no credentials.";
        var (saved, acls) = (SavedGrants(), image.Acls.ById.Values.ToHashSet());
        var entries = saved.SelectMany(CatalogEntry.In).Where(entry => !image.Acls.Catalog.Reflects(entry)).ToLookup(IsSuperseded);
        foreach (var key in entries[true].Select(entry => entry.Key).Where(key => key.Kind != CatalogKind.User))
            yield return $"The current {AclWords.Of(key.Kind)} entry differs from the saved one: "
                + $"{key.User} {key.VirtualHost} {key.Name}".Trim();
        if (entries[false].Count() is > 0 and var entryCount)
            yield return $"The cluster lacks {entryCount} of the saved RabbitMQ users, tags, permissions, limits and parameters. {Remedy}";
        foreach (
            var missing in saved
                .OfType<AccessControlEntryRecord>()
                .Where(acl => !acls.Contains(AclImage.AclOf(acl)))
                .CountBy(acl => acl.Principal, StringComparer.Ordinal)
        )
            yield return $"The cluster lacks {Plural.Of(missing.Value, "ACL")} of {missing.Key}. {Remedy}";
        if (
            saved.OfType<ClientQuotaRecord>().Count(quota => image.Quotas.Find(QuotaImage.EntityOf(quota), quota.Key) is null)
            is > 0
                and var count
        )
            yield return $"The cluster lacks {Plural.Of(count, "quota")}. {Remedy}";
    }

    /// <summary>
    /// Returns whether the cluster's current state overrides a saved catalog entry. Tags are never restored for an existing user, who may
    /// have been demoted.
    /// </summary>
    private bool IsSuperseded(CatalogEntry entry) =>
        image.Acls.Catalog.Find(entry.Key) is not null
        || (entry.Key.Kind == CatalogKind.Tags && image.Credentials.Users.ContainsKey(entry.Key.User));
}
