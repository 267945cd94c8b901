using LogCluster.Backup.Runtime;
using LogCluster.Core.Security;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Plans the cluster-wide part of a restore: users, ACLs, quotas and broker settings. A cluster with topics gets none by default, because a
/// permission may have been revoked since, and a broker setting would affect its other topics.
/// </summary>
internal sealed class ClusterPlanner(BackupContext node, MetadataImage image, RestorePlan plan)
{
    private const string HostsKey = "amqp.virtual.hosts";

    private Selection Selection => plan.Selection;

    /// <summary>Whether the cluster has no topics besides incomplete restored ones, and is not the source of the backup.</summary>
    private bool IsEmpty => plan.Archive.Id != node.BackupId && !image.Topics.Values.Any(topic => BackupKeys.Covers(topic, image));

    public void Plan()
    {
        var isNewCluster = IsEmpty && Selection.Scope == RestoreScope.All;
        var saved = Selection.Settings[ConfigResource.AllBrokers].Select(setting => (Key: setting.Name, setting.Value)).ToList();
        if (isNewCluster)
            plan.BrokerSettings.AddRange(saved.Where(setting => setting.Key != HostsKey));
        PlanVirtualHosts(ConfigDefinition.SplitList(saved.Find(setting => setting.Key == HostsKey).Value ?? ""));
        if (!Selection.IsWide)
            return;
        var permissions = Selection.Metadata.FindAll(IsInScope);
        if (plan.Request.WithUsers == 1 || (plan.Request.WithUsers < 0 && isNewCluster))
            PlanAccess(permissions);
        else if (plan.Request.WithUsers < 0 && permissions.Count + plan.Point.UserCount > 0)
            plan.Report.Notes.Add("Users, ACLs and quotas stay as they are. To add those of the backup, use --with-users.");
    }

    private void PlanVirtualHosts(string[] saved)
    {
        var wanted = saved
            .Concat(Selection.Definitions.Exchanges.Select(exchange => exchange.VirtualHost))
            .Where(host => Selection.Covers(ResourceNames.PrefixOf(host)))
            .Concat(plan.Queues.Select(queue => queue.Target.VirtualHost));
        if (wanted.Except(node.Config.AmqpVirtualHosts, StringComparer.Ordinal).ToList() is [_, ..] missing)
            plan.BrokerSettings.Add((HostsKey, string.Join(',', node.Config.AmqpVirtualHosts.Concat(missing))));
    }

    private void PlanAccess(List<IMetadataRecord> permissions)
    {
        plan.Access.AddRange([.. OpenCredentials().Where(IsInScope), .. permissions]);
        var userCount = plan.Access.OfType<UserScramCredentialRecord>().DistinctBy(user => user.Name, StringComparer.Ordinal).Count();
        var aclCount = permissions.OfType<AccessControlEntryRecord>().Count();
        if (plan.Access.Count > 0)
            plan.Report.Notes.Add(
                $"{Plural.Of(userCount, "user")}, {Plural.Of(aclCount, "ACL")} and {Plural.Of(permissions.Count - aclCount, "quota")} "
                    + "are added where the cluster lacks them."
            );
    }

    private List<IMetadataRecord> OpenCredentials()
    {
        if (plan.Point.Credentials.IsEmpty)
        {
            if (plan.Point.UserCount > 0)
                plan.Report.Notes.Add("The backup was made without a key, so it has no credentials. Give the users new passwords.");
            return [];
        }

        if ((plan.Request.Key.Length > 0 ? plan.Request.Key : node.Config.BackupKey) is not { Length: > 0 } key)
            throw new InvalidDataException(
                "the users of this backup are encrypted; give --key-file, or leave them out with --without-users"
            );
        return SavedMetadata.CredentialsOf(plan.Point, key)
            ?? throw new InvalidDataException("the key does not fit the users of this backup");
    }

    private bool IsInScope(IMetadataRecord record)
    {
        var (isAll, tenant) = (Selection.Scope == RestoreScope.All, plan.Request.Name);
        return record switch
        {
            UserScramCredentialRecord user => isAll || user.Name == tenant,
            ClientQuotaRecord quota => isAll || QuotaImage.EntityOf(quota).User == tenant,
            AccessControlEntryRecord acl => Selection.Covers(acl.ResourceName)
                || acl.Principal == $"{Principal.User(tenant)}"
                || acl.ResourceName.StartsWith(AmqpAclNames.Of(tenant), StringComparison.Ordinal),
            _ => false,
        };
    }
}
