using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Security;

/// <summary><c>logctl users</c>: administers the users that log in with SCRAM.</summary>
internal static class UsersCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("users", "Manage SCRAM users and their passwords.", "logctl users list", "logctl users create alice")
        {
            List(common),
            SetPassword(common, "create", "Create a user for SCRAM-SHA-256 and SCRAM-SHA-512.", isNew: true),
            SetPassword(common, "password", "Change a user's password. The connections and tokens of the old one end.", isNew: false),
            UsersApplyCommand.Create(common),
            AccessKeysCommand.Create(common),
            Delete(common),
        };

    public static Option<bool> ForceOption() =>
        new("--force")
        {
            Description = "Delete the last administrator, or a resource's only ACLs on a cluster that hides its authorizer settings.",
        };

    private static LogctlCommand List(CommonOptions common) =>
        new LogctlCommand("list", "List the users that have a SCRAM password.", "logctl users list").WithAction(common, async context =>
        {
            var users = await context.Admin.Users.ListAsync();
            using var rows = context.List("No users. To create one: logctl users create NAME", "user", "mechanisms");
            foreach (var user in users)
                rows.Write(user.Key, user.Select(mechanism => mechanism.Name).ToList());
        });

    private static LogctlCommand SetPassword(CommonOptions common, string word, string description, bool isNew)
    {
        var (name, source) = (NameArgument(), new NewPassword());
        return new LogctlCommand(word, description, $"logctl users {word} alice", $"logctl users {word} alice --generate")
        {
            name,
            source.FromFile,
            source.Generated,
        }.WithChange(common, async context =>
        {
            var user = context.Get(name);
            var change = new UserChange(context.Admin, user);
            await change.PlanAsync(isNew);
            if (context.OnlyPreviews($"{(isNew ? "create" : "change the password of")} user {user}"))
                return;
            var password = source.Read(context);
            await change.ApplyAsync(password);
            using var rows = context.Rows("user", "action", "password");
            rows.Write(user, isNew ? "created" : "changed", context.Get(source.Generated) ? password : null);
        });
    }

    private static LogctlCommand Delete(CommonOptions common)
    {
        var (name, execute, force) = (NameArgument(), ExecuteOption.Create(), ForceOption());
        return new LogctlCommand(
            "delete",
            "Delete a user with its connections, tokens, access keys, quotas and ALLOW ACLs.",
            "logctl users delete alice --execute"
        )
        {
            name,
            execute,
            force,
        }.WithChange(common, async context =>
        {
            var user = context.Get(name);
            var deletion = new UserDeletion(context.Admin) { IsForced = context.Get(force) };
            var plan = await deletion.PlanAsync(user);
            if (context.Get(execute))
                await deletion.ApplyAsync(plan);
            using (var rows = context.Rows("user", "action"))
                rows.Write(user, context.Get(execute) ? "deleted" : "would be deleted");
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    private static Argument<string> NameArgument() => new("user") { Description = "The user name." };
}
