using System.CommandLine;
using LogCluster.Admin.DesiredState;
using LogCluster.Cli.Commands.Common;
using LogCluster.Wording.ClusterFiles;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics apply</c>: <c>logctl apply</c> for a JSON list of topics and group settings, with one row per entry.</summary>
internal static class TopicsApplyCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var file = new Argument<FileInfo>("file")
        {
            Description =
                """JSON: [{"name": "orders", "partitions": 12, "replicas": 3, "config": {"retention.ms": "7d"}}]. """
                + "Only the name is required. An entry {\"group\": \"workers\", \"config\": {...}} configures a group.",
        };
        var application = new StateApplication();
        return new LogctlCommand(
            "apply",
            "Create and update topics from a file, and remove their unlisted settings. Topics are never deleted.",
            "logctl topics apply topics.json",
            "logctl topics apply topics.json --wait 2m"
        )
        {
            file,
            application.Wait,
            application.Execute,
        }.WithChange(common, async context =>
        {
            var path = $"{context.Get(file)}";
            var wanted = ClusterFileReader.ParseTopicList(TextFile.Read(path), path);
            var plan = await application.RunAsync(context, new(context.Admin, wanted), path, (changes, outcome) =>
                Show(context, wanted, changes, outcome)
            );
            ExecuteOption.Conclude(context, application.Execute, plan.Warnings);
        });
    }

    private static void Show(CommandContext context, ClusterState wanted, IReadOnlyList<ResourceChange> changes, ApplyOutcome outcome)
    {
        var byName = changes.ToLookup(change => change.Kind == "topic" ? change.Name : change.Resource, StringComparer.Ordinal);
        using var rows = context.Rows("topic", "action", "changes");
        foreach (var name in wanted.Topics!.Select(topic => topic.Name).Concat(wanted.Groups!.Select(group => $"group/{group.Name}")))
        {
            var change = byName[name].FirstOrDefault();
            if (change is null && outcome == ApplyOutcome.Interrupted)
                continue;
            var action = change?.Action == ResourceAction.Create ? "created" : "changed";
            var fields = change?.Action == ResourceAction.Update ? change.Fields : [];
            rows.Write(
                name,
                change is null ? "unchanged"
                    : outcome == ApplyOutcome.Previewed ? $"would be {action}"
                    : action,
                fields.Select(field => field.After is null ? $"{field.Subject} removed" : $"{field.Subject}={field.After}").ToList()
            );
        }
    }
}
