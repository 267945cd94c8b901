using System.CommandLine;
using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;

namespace LogCluster.Cli.Commands.Security;

/// <summary>
/// <c>logctl tenants</c>: manages tenants. For example, the tenant <c>shop</c> is a user who owns all names that begin with "shop.". The
/// cluster stores only its password, ACLs and quotas.
/// </summary>
internal static class TenantsCommand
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

    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "tenants",
            "Manage tenants, each with its own user, name prefix and quotas.",
            "logctl tenants create shop --generate",
            "logctl tenants list"
        )
        {
            List(common),
            Add(common),
            Delete(common),
        };

    private static LogctlCommand List(CommonOptions common) =>
        new LogctlCommand("list", "List the tenants with their quotas.", "logctl tenants list").WithAction(common, async context =>
        {
            var quotas = (await context.Admin.Quotas.ListAsync()).ToLookup(quota => quota.Entity, quota => $"{quota.Key}={quota.Rate}");
            var tenants = await ListAsync(context.Admin);
            using var rows = context.List("No tenants.", "tenant", "prefix", "quotas");
            foreach (var tenant in tenants)
                rows.Write(tenant, Tenants.PrefixOf(tenant), quotas[new(tenant)].ToList());
        });

    private static LogctlCommand Add(CommonOptions common)
    {
        var (name, source) = (NameArgument(), new NewPassword());
        var adopt = new Option<bool>("--adopt") { Description = "Accept existing topics, subjects and ACLs under the prefix." };
        var command = new LogctlCommand(
            "create",
            "Create a user who owns the topics, groups and transactional ids that begin with its name and a dot.",
            "logctl tenants create shop --generate --produce 10MB --consume 30MB"
        )
        {
            name,
            source.FromFile,
            source.Generated,
            adopt,
        };
        var options = new RateOptions(command, hasConnections: false);
        return command.WithChange(common, async context =>
        {
            var (tenant, rates) = (context.Get(name), options.Read(context));
            // With a dot one prefix could contain another, and in the name of a topic an underscore collides with a dot.
            if (tenant.Length == 0 || !tenant.All(letter => char.IsAsciiLetterOrDigit(letter) || letter == '-'))
                throw new WrongCommandLineException(
                    "A tenant name may contain only letters, digits and hyphens, so that prefixes cannot overlap."
                );
            var creation = new UserChange(context.Admin, tenant);
            await creation.CheckAsync(isNew: true);
            if (!context.Get(adopt))
                await RefuseOverlapAsync(context.Admin, tenant);
            if (context.OnlyPreviews($"create user {tenant}, and give it all names with the prefix \"{Tenants.PrefixOf(tenant)}\""))
                return;
            var password = source.Read(context);
            // The password comes last: the tenant never authenticates without limits, and the command can be repeated after a failure.
            await context.Admin.Acls.AddAsync(AclsOf(tenant));
            await context.Admin.Quotas.ChangeAsync(new(tenant), rates);
            await AddDefaultLimitsAsync(context.Admin, tenant, given: rates.ConvertAll(rate => rate.Key));
            await AddVirtualHostAsync(context.Admin, tenant);
            await creation.ApplyAsync(password);
            using var rows = context.Rows("tenant", "prefix", "password");
            rows.Write(tenant, Tenants.PrefixOf(tenant), context.Get(source.Generated) ? password : null);
        });
    }

    private static LogctlCommand Delete(CommonOptions common)
    {
        var (name, execute, force) = (NameArgument(), ExecuteOption.Create(), UsersCommand.ForceOption());
        return new LogctlCommand(
            "delete",
            "Delete a tenant's credentials, quotas and ALLOW ACLs. Its topics, groups and schemas are not deleted.",
            "logctl tenants delete shop --execute"
        )
        {
            name,
            execute,
            force,
        }.WithChange(common, async context =>
        {
            var (tenant, admin) = (context.Get(name), context.Admin);
            if (!(await ListAsync(admin)).Contains(tenant))
                throw new LogctlException($"There is no tenant {tenant}. See: logctl tenants list");
            var deletion = new UserDeletion(admin) { IsForced = context.Get(force), AcceptsMissingPassword = true };
            var plan = await deletion.PlanAsync(tenant);
            if (context.Get(execute))
                await deletion.ApplyAsync(plan);
            using (var rows = context.Rows("tenant", "action"))
                rows.Write(tenant, context.Get(execute) ? "deleted" : "would be deleted");
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    private static async Task AddDefaultLimitsAsync(AdminClient admin, string tenant, List<string> given)
    {
        try
        {
            await admin.Quotas.ChangeAsync(new(tenant), Array.FindAll(DefaultLimits, limit => !given.Contains(limit.Key)));
        }
        catch (AdminException e) when (e.Error == ErrorCode.InvalidRequest)
        {
            await CommandContext.Errors.WriteLineAsync(
                "Note: this cluster cannot limit the partitions, groups, offsets and producers of a tenant, so it has no such limits."
            );
        }
    }

    /// <summary>
    /// Creates a virtual host named after the tenant, so that its topics have the tenant's prefix. Does nothing on a cluster without AMQP.
    /// </summary>
    private static async Task AddVirtualHostAsync(AdminClient admin, string tenant)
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
    private static async Task RefuseOverlapAsync(AdminClient admin, string tenant)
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
            throw new LogctlException($"The prefix {prefix} is already in use by {overlap}. Choose another name, or use --adopt.");
    }

    private static async Task<List<string>> ListAsync(AdminClient admin)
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

    private static Argument<string> NameArgument() => new("tenant") { Description = "Letters, digits and hyphens." };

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
