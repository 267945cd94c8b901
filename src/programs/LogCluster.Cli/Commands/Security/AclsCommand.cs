using System.CommandLine;
using System.Net;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;

namespace LogCluster.Cli.Commands.Security;

/// <summary><c>logctl acls</c>: lists, adds, deletes and checks ACLs.</summary>
internal static class AclsCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "acls",
            "Manage access control lists (ACLs), and check permissions.",
            "logctl acls add alice read,write topic/orders",
            "logctl acls check alice read topic/orders"
        )
        {
            List(common),
            Add(common),
            Delete(common),
            Check(common),
        };

    private static LogctlCommand List(CommonOptions common)
    {
        var resource = new Argument<string?>("resource")
        {
            Description = "Only ACLs that apply to this resource, such as topic/orders.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var user = Parameter.WithValue<string?>("--of", "USER", "Only ACLs for this user.");
        return new LogctlCommand("list", "List ACLs.", "logctl acls list", "logctl acls list topic/orders --of alice")
        {
            resource,
            user,
        }.WithAction(common, async context =>
        {
            var filter = new AclFilter(Principal: context.Get(user) is { } name ? $"{AclArguments.ParseUser(name)}" : null);
            if (context.Get(resource) is { } typed)
            {
                var (covered, _) = AclText.ParseResource(typed);
                filter = filter with { Type = covered.Type, Name = covered.Name, Pattern = PatternType.Match };
            }

            Show(context, await context.Admin.Acls.ListAsync(filter));
        });
    }

    private static LogctlCommand Add(CommonOptions common)
    {
        var words = new AclArguments();
        return new LogctlCommand(
            "add",
            "Allow or deny operations on a resource for a user.",
            "logctl acls add alice read,write 'topic/shop.*'",
            "logctl acls add '*' all topic/salaries --deny --host 10.0.0.7"
        )
        {
            words.User,
            words.Operations,
            words.Target,
            words.Host,
            words.Deny,
        }.WithChange(common, async context =>
        {
            var acls = words.Read(context);
            var plan = new AclChange(context.Admin, acls).PlanAddition();
            if (!context.IsDryRun)
                await plan.ApplyAsync();
            Show(context, acls);
        });
    }

    private static LogctlCommand Delete(CommonOptions common)
    {
        var (words, execute) = (new AclArguments(), ExecuteOption.Create());
        return new LogctlCommand(
            "delete",
            "Delete ACLs. The arguments are the same as for acls add.",
            "logctl acls delete alice write 'topic/shop.*' --execute"
        )
        {
            words.User,
            words.Operations,
            words.Target,
            words.Host,
            words.Deny,
            execute,
        }.WithChange(common, async context =>
        {
            var change = new AclChange(context.Admin, words.Read(context));
            if (context.Get(execute))
                await change.DeleteAsync(deleted => Show(context, deleted));
            else
                Show(context, (await change.PlanDeletionAsync()).Found);
            ExecuteOption.Remind(context, execute);
        });
    }

    private static LogctlCommand Check(CommonOptions common)
    {
        var words = new AclArguments();
        return new LogctlCommand(
            "check",
            "Check whether a user is authorized for an operation, and show the deciding rule. Exits with 1 if access is denied.",
            "logctl acls check alice read topic/orders"
        )
        {
            words.User,
            words.Operations,
            words.Target,
            words.Host,
        }.WithAction(common, async context =>
        {
            var asked = words.Read(context);
            if (asked.Exists(one => one.Pattern != PatternType.Literal || one.Name == Acl.Wildcard || one.Operation == AclOperation.All))
                throw new WrongCommandLineException(
                    "A check requires specific operations and a single resource, such as: read topic/orders"
                );
            var checks = await Task.WhenAll(
                asked.Select(one =>
                    context.Admin.Acls.CheckAsync(new(Principal.TryParse(one.Principal)!, one.Host), one.Operation, new(one.Type, one.Name))
                )
            );
            if (!checks[0].KnowsSettings)
                await CommandContext.Errors.WriteLineAsync(
                    "Note: the broker hides super.users and allow.everyone.if.no.acl.found, which may allow more."
                );
            using var rows = context.Rows("operation", "decision", "because", "exceptFrom");
            foreach (var (one, (decision, _, hosts)) in asked.Zip(checks))
                rows.Write(AclWords.Of(one.Operation), decision.IsAllowed ? "allowed" : "denied", decision.Explanation, hosts.ToList());
            return checks.All(check => check.Decision.IsAllowed) ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static void Show(CommandContext context, IEnumerable<Acl> acls)
    {
        using var rows = context.List("No such ACLs.", "user", "permission", "operation", "resource", "pattern", "host");
        foreach (var acl in acls.OrderBy(acl => $"{acl.Principal} {acl.Resources} {acl}", StringComparer.Ordinal))
            rows.Write(
                acl.Principal,
                AclWords.Of(acl.Permission),
                AclWords.Of(acl.Operation),
                acl.Resources,
                AclWords.Of(acl.Pattern),
                acl.Host
            );
    }
}

/// <summary>The command-line arguments that specify ACLs, such as <c>alice read,write topic/orders</c>.</summary>
internal sealed class AclArguments
{
    public Argument<string> User { get; } =
        new("user") { Description = "The principal, such as alice or User:alice; * matches all users." };

    public Argument<string> Operations { get; } =
        new("operations") { Description = $"Comma-separated operations: {WordsOf<AclOperation>()}." };

    public Argument<string> Target { get; } =
        new("resource") { Description = $"TYPE/NAME, TYPE/PREFIX*, TYPE/* or cluster. The types: {WordsOf<ResourceType>()}." };

    public Option<string?> Host { get; } =
        Parameter.WithValue<string?>("--host", "ADDRESS", "The client's IP address or CIDR range. Default: any host.");

    public Option<bool> Deny { get; } = new("--deny") { Description = "Deny instead of allow. Deny ACLs take precedence." };

    public List<Acl> Read(CommandContext context)
    {
        var (resource, pattern) = AclText.ParseResource(context.Get(Target));
        var user = $"{ParseUser(context.Get(User))}";
        var host = context.Get(Host) ?? Acl.Wildcard;
        if (host != Acl.Wildcard && !IPAddress.IsValid(host) && AclSet.NetworkOf(host) is null)
            throw new WrongCommandLineException($"--host requires an IP address: an ACL for {host} would match no client.");
        var permission = context.Get(Deny) ? PermissionType.Deny : PermissionType.Allow;
        return
        [
            .. context
                .Get(Operations)
                .Split(',')
                .Select(word => new Acl(
                    resource.Type,
                    resource.Name,
                    pattern,
                    user,
                    host,
                    AclText.Parse<AclOperation>(word, "operation"),
                    permission
                )),
        ];
    }

    public static Principal ParseUser(string typed) => Principal.TryParse(typed) ?? Principal.User(typed);

    private static string WordsOf<T>()
        where T : struct, Enum => string.Join(", ", AclText.WordsOf<T>());
}
