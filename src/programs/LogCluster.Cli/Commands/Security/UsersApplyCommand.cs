using System.CommandLine;
using System.Net;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;

namespace LogCluster.Cli.Commands.Security;

/// <summary>
/// <c>logctl users apply</c>: sets the password and exact ACLs of each user listed in a file. Other users are unchanged. Each run sets the
/// passwords again, because they cannot be read back; a password that is already set keeps its connections.
/// </summary>
internal static class UsersApplyCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var file = new Argument<FileInfo>("file") { Description = $"JSON: {WantedUser.Example}. A user without acls loses all of them." };
        var wait = Parameter.WithValue<string?>("--wait", "DURATION", "How long to wait for brokers that are still starting (90s, 5m).");
        var force = new Option<bool>("--force")
        {
            Description = "Delete a resource's only ACLs on a cluster that hides its authorizer settings.",
        };
        return new LogctlCommand(
            "apply",
            "Apply passwords and ACLs from a file. Users are never deleted.",
            "logctl users apply users.json --wait 2m"
        )
        {
            file,
            wait,
            force,
        }.WithChange(common, async context =>
        {
            var wanted = WantedUser.Read(context.Get(file));
            var delay = new RetryDelay(TimeProvider.System, context.Get(wait) is { } text ? WaitOption.Parse(text) : TimeSpan.Zero);
            var replacement = new AclReplacement(context.Admin) { IsForced = context.Get(force) };
            var plan = await WaitOption.RetryAsync(delay, () => ApplyAclsAsync(replacement, wanted, context.IsDryRun), IsTransient);
            using var rows = context.Rows("user", "changes");
            foreach (var user in wanted)
            {
                if (plan is null && user.Acls.Count > 0)
                    await CommandContext.Errors.WriteLineAsync(
                        $"Skipped the ACLs of {user.Name}: the cluster has no authorizer. Set authorizer.class.name, and apply the file "
                            + "again."
                    );
                var changes = await WaitOption.RetryAsync(delay, () => SetPasswordAsync(context, user), IsTransient);
                changes.AddRange(plan is null ? [] : Describe(plan[user.Name], context.IsDryRun));
                rows.Write(user.Name, changes);
            }
        });
    }

    private static bool IsTransient(AdminException fault) =>
        fault.Fault == AdminFault.NoController || fault.Error is ErrorCode.NotController or ErrorCode.RequestTimedOut;

    private static async Task<IReadOnlyDictionary<string, AclChanges>?> ApplyAclsAsync(
        AclReplacement replacement,
        IReadOnlyList<WantedUser> users,
        bool isDryRun
    )
    {
        var plan = await replacement.PlanAsync(users.ToDictionary(user => user.Name, user => user.Acls, StringComparer.Ordinal));
        if (plan is not null && !isDryRun)
            await replacement.ApplyAsync(plan);
        return plan;
    }

    private static async Task<List<string>> SetPasswordAsync(CommandContext context, WantedUser user)
    {
        if (user.Password is null)
            return [];
        var plan = new UserChange(context.Admin, user.Name).PlanCredentials(user.Password);
        if (context.IsDryRun)
            return ["would set the password"];
        await plan.ApplyAsync();
        return ["password set"];
    }

    private static IEnumerable<string> Describe(AclChanges changes, bool isDryRun) =>
        [
            .. changes.Added.Select(acl => $"{(isDryRun ? "would add" : "added")} {acl}"),
            .. changes.Deleted.Select(acl => $"{(isDryRun ? "would delete" : "deleted")} {acl}"),
        ];
}

/// <summary>The desired state of a user in a <c>users apply</c> file. A null password leaves the user's credentials unchanged.</summary>
internal sealed record WantedUser(string Name, string? Password, IReadOnlyList<Acl> Acls)
{
    public const string Example =
        """[{"name": "shop", "passwordFile": "shop.txt", "acls": [{"resource": "topic/shop.", "prefix": true, """
        + "\"operations\": [\"read\"], \"deny\": false, \"host\": \"*\"}]}]";

    /// <summary>
    /// Reads the users from a file, resolving relative paths against its directory. Throws <see cref="LogctlException"/> if the file is
    /// unreadable or invalid.
    /// </summary>
    public static IReadOnlyList<WantedUser> Read(FileInfo file)
    {
        var users = new List<WantedUser>();
        foreach (var entry in JsonFile.ReadList($"{file}", FileJson.Default.ListUserEntry, Example))
        {
            try
            {
                users.Add(Parse(entry, file.DirectoryName!));
            }
            catch (Exception e) when (e is IOException or FormatException or WrongCommandLineException)
            {
                throw new LogctlException($"{file}, at $[{users.Count}]: {e.Message}");
            }
        }

        var twice = users.CountBy(user => user.Name, StringComparer.Ordinal).FirstOrDefault(name => name.Value > 1).Key;
        return twice is null ? users : throw new LogctlException($"{file} lists {twice} twice.");
    }

    private static WantedUser Parse(UserEntry user, string directory)
    {
        if (user.Name is not { Length: > 0 } name)
            throw new FormatException("a user has no name.");
        var password = user.PasswordFile is { } path ? NewPassword.ReadFile(Path.Combine(directory, path)) : null;
        return new(name, password, user.Acls?.SelectMany(acl => ParseAcls(acl, name)).ToList() ?? []);
    }

    private static IEnumerable<Acl> ParseAcls(AclEntry? acl, string user)
    {
        if (acl is not { Resource: { } typed, Operations: { } operations })
            throw new FormatException($"an ACL of {user} lacks its resource or its operations.");
        var (resource, pattern) = AclArguments.ParseResource(typed);
        if (acl.Prefix == true && resource.Name != Acl.Wildcard)
            pattern = PatternType.Prefixed;
        var host = acl.Host ?? Acl.Wildcard;
        if (host != Acl.Wildcard && !IPAddress.IsValid(host) && AclSet.NetworkOf(host) is null)
            throw new FormatException($"the host {host} is not an IP address.");
        var permission = acl.Deny == true ? PermissionType.Deny : PermissionType.Allow;
        return from word in operations
            let operation = AclArguments.Parse<AclOperation>(word ?? "null", "operation")
            select new Acl(resource.Type, resource.Name, pattern, $"{Principal.User(user)}", host, operation, permission);
    }
}
