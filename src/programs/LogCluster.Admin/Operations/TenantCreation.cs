using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;

namespace LogCluster.Admin.Operations;

/// <summary>Creates a tenant: a user with quotas, who owns all names that begin with its name and a dot.</summary>
public sealed class TenantCreation(AdminClient admin, string tenant)
{
    private static readonly ResourceType[] Owned = [ResourceType.Topic, ResourceType.Group, ResourceType.TransactionalId];

    /// <summary>
    /// The default limits of a tenant. A 1 GiB node fits a few such tenants, at 270 bytes per producer and about 600 per transactional id.
    /// </summary>
    private static readonly (string Key, double? Rate)[] DefaultLimits =
    [
        (LimitKeys.Partitions, 1_000),
        (LimitKeys.Groups, 1_000),
        (LimitKeys.Offsets, 20_000),
        (LimitKeys.Producers, 200_000),
        (LimitKeys.TransactionalIds, 50_000),
    ];

    /// <summary>Lists the names whose user owns their prefix.</summary>
    public static async Task<List<string>> ListAsync(AdminClient admin)
    {
        var acls = (await admin.Acls.ListAsync(new(Pattern: PatternType.Prefixed))).ToHashSet();
        return
        [
            .. acls.Select(acl => acl.Name.TrimEnd('.'))
                .Distinct(StringComparer.Ordinal)
                .Where(name => acls.IsSupersetOf(AclsOf(name)))
                .Order(StringComparer.Ordinal),
        ];
    }

    /// <summary>Throws <see cref="AdminException"/> unless the tenant can be created.</summary>
    /// <param name="adopts">Whether to accept existing topics, subjects and ACLs under the prefix.</param>
    public async Task PlanAsync(bool adopts)
    {
        // With a dot one prefix could contain another, and in the name of a topic an underscore collides with a dot.
        if (tenant.Length == 0 || !tenant.All(letter => char.IsAsciiLetterOrDigit(letter) || letter == '-'))
            throw new AdminException(
                "A tenant name may contain only letters, digits and hyphens, so that prefixes cannot overlap.",
                AdminFault.InvalidInput
            );
        await new UserChange(admin, tenant).PlanAsync(isNew: true);
        if (!adopts)
            await RefuseOverlapAsync();
    }

    /// <summary>Creates the tenant. Returns false if the cluster does not support the default limits.</summary>
    public async Task<bool> ApplyAsync(string password, List<(string Key, double? Rate)> rates)
    {
        // The password comes last: the tenant never authenticates without limits, and the call can be repeated after a failure.
        await admin.Acls.AddAsync(AclsOf(tenant));
        await admin.Quotas.ChangeAsync(new(tenant), rates);
        var hasLimits = await TryAddDefaultLimitsAsync(given: rates.ConvertAll(rate => rate.Key));
        await AddVirtualHostAsync();
        await new UserChange(admin, tenant).ApplyAsync(password);
        return hasLimits;
    }

    private async Task<bool> TryAddDefaultLimitsAsync(List<string> given)
    {
        try
        {
            await admin.Quotas.ChangeAsync(new(tenant), Array.FindAll(DefaultLimits, limit => !given.Contains(limit.Key)));
            return true;
        }
        catch (AdminException e) when (e.Error == ErrorCode.InvalidRequest)
        {
            return false;
        }
    }

    /// <summary>
    /// Creates a virtual host named after the tenant, so that its topics have the tenant's prefix. Does nothing on a cluster without AMQP.
    /// </summary>
    private async Task AddVirtualHostAsync()
    {
        const string HostsKey = "amqp.virtual.hosts";
        const string ListenersKey = "amqp.listeners";
        const sbyte FromFile = 4;
        foreach (var broker in (await admin.Cluster.DescribeAsync([])).Brokers.Keys)
        {
            var settings = await admin.Configs.DescribeAsync(
                ResourceName.Broker(new(broker)),
                withDocumentation: false,
                HostsKey,
                ListenersKey
            );
            if (!settings.Exists(setting => setting is { Name: ListenersKey, Value.Length: > 0 }))
                continue;
            var hosts = settings.Single(setting => setting.Name == HostsKey);
            var names = (hosts.Value ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
            // The controller appends in one step, but knows nothing of a list in the files of the nodes.
            ConfigChange change =
                hosts.ConfigSource == FromFile
                    ? new(HostsKey, ConfigChange.SetOperation, string.Join(',', names.Append(tenant)))
                    : new(HostsKey, ConfigChange.AppendOperation, tenant);
            if (!names.Contains(tenant, StringComparer.Ordinal))
                await admin.Configs.ApplyAsync(ResourceName.Find("broker", "")!, [change], validateOnly: false);
            return;
        }
    }

    /// <summary>Rejects a tenant whose prefix overlaps existing ACLs or topics. Wildcard ACLs are deliberate, and do not count.</summary>
    private async Task RefuseOverlapAsync()
    {
        var prefix = Tenants.PrefixOf(tenant);
        var acls =
            from acl in (await admin.Acls.ListAsync(new())).Except(AclsOf(tenant))
            where Owned.Contains(acl.Type) && acl.Permission == PermissionType.Allow && acl.Name != Acl.Wildcard
            where acl.CoversName(prefix) || acl.Name.StartsWith(prefix, StringComparison.Ordinal)
            select $"the ACL '{acl}'";
        var topics =
            from topic in (await admin.Cluster.DescribeAsync(null)).Topics.Keys
            where topic.StartsWith(prefix, StringComparison.Ordinal)
            select $"the topic {topic}";
        var subjects =
            from subject in await admin.Registry.IsEnabledAsync() ? await admin.Registry.SubjectsAsync(withDeleted: true) : []
            where subject.StartsWith(prefix, StringComparison.Ordinal)
            select $"the schema subject {subject}";
        if (acls.Concat(topics).Concat(subjects).FirstOrDefault() is { } overlap)
            throw new AdminException($"The prefix {prefix} is already in use by {overlap}.", AdminFault.PrefixInUse);
    }

    private static Acl[] AclsOf(string tenant) =>
        Array.ConvertAll(Owned, type => new Acl(
            type,
            Tenants.PrefixOf(tenant),
            PatternType.Prefixed,
            $"{Principal.User(tenant)}",
            Acl.Wildcard,
            AclOperation.All,
            PermissionType.Allow
        ));
}
