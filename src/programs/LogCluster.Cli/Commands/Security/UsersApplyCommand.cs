using System.CommandLine;
using LogCluster.Admin.DesiredState;
using LogCluster.Cli.Commands.Common;
using LogCluster.Wording.ClusterFiles;

namespace LogCluster.Cli.Commands.Security;

/// <summary>
/// <c>logctl users apply</c>: <c>logctl apply</c> for a JSON list of users, with one row per user. It skips ACLs on a cluster without an
/// authorizer, so that users can be created before authorization is enabled.
/// </summary>
internal static class UsersApplyCommand
{
    private const string Example =
        """[{"name": "shop", "passwordFile": "shop.txt", "acls": [{"resource": "topic/shop.", "prefix": true, """
        + "\"operations\": [\"read\"], \"deny\": false, \"host\": \"*\"}]}]";

    public static LogctlCommand Create(CommonOptions common)
    {
        var file = new Argument<FileInfo>("file") { Description = $"JSON: {Example}. A user without acls loses all of them." };
        var application = new StateApplication();
        return new LogctlCommand(
            "apply",
            "Apply passwords and ACLs from a file. Users are never deleted.",
            "logctl users apply users.json --wait 2m"
        )
        {
            file,
            application.Wait,
            application.Force,
        }.WithChange(common, async context =>
        {
            var path = $"{context.Get(file)}";
            var wanted = ClusterFileReader.ParseUserList(TextFile.Read(path), path);
            var change = new StateChange(context.Admin, wanted) { IsForced = context.Get(application.Force), SkipsUnenforcedAcls = true };
            var plan = await application.RunAsync(context, change, path, (changes, outcome) => Show(context, wanted, changes, outcome));
            context.Warn(plan.Warnings);
        });
    }

    private static void Show(CommandContext context, ClusterState wanted, IReadOnlyList<ResourceChange> changes, ApplyOutcome outcome)
    {
        var byUser = changes.OrderBy(change => change.Kind == "acl").ToLookup(change => change.Name, StringComparer.Ordinal);
        using var rows = context.Rows("user", "changes");
        foreach (var user in wanted.Users!)
            rows.Write(user.Title, byUser[user.Title].Select(change => Describe(change, outcome == ApplyOutcome.Previewed)).ToList());
    }

    private static string Describe(ResourceChange change, bool isPreview) =>
        change switch
        {
            { Kind: not "acl" } => isPreview ? "would set the password" : "password set",
            { Action: ResourceAction.Create } => $"{(isPreview ? "would add" : "added")} {change.Fields[0].After}",
            _ => $"{(isPreview ? "would delete" : "deleted")} {change.Fields[0].Now}",
        };
}
