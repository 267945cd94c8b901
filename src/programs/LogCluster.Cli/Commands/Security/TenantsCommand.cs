using System.CommandLine;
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
            var tenants = await TenantCreation.ListAsync(context.Admin);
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
            var creation = new TenantCreation(context.Admin, tenant);
            await creation.PlanAsync(context.Get(adopt));
            if (context.OnlyPreviews($"create user {tenant}, and give it all names with the prefix \"{Tenants.PrefixOf(tenant)}\""))
                return;
            var password = source.Read(context);
            var hasLimits = await creation.ApplyAsync(password, rates);
            if (!hasLimits)
                await CommandContext.Errors.WriteLineAsync(
                    "Note: this cluster cannot limit the partitions, groups, offsets and producers of a tenant, so it has no such limits."
                );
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
            if (!(await TenantCreation.ListAsync(admin)).Contains(tenant))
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

    private static Argument<string> NameArgument() => new("tenant") { Description = "Letters, digits and hyphens." };
}
