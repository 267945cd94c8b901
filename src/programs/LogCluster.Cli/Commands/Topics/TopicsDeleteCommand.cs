using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl topics delete</c>: shows what would be deleted, and deletes it with <c>--execute</c>.</summary>
internal static class TopicsDeleteCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = new Argument<string[]>("topic")
        {
            Description = "Names of the topics, or a regular expression.",
            Arity = ArgumentArity.OneOrMore,
        };
        var execute = ExecuteOption.Create();
        var ifExists = IfExistsOption.Create();
        return new LogctlCommand(
            "delete",
            "Delete topics with all their records.",
            "logctl topics delete orders",
            "logctl topics delete orders --execute"
        )
        {
            names,
            execute,
            ifExists,
        }.WithChange(common, async context =>
        {
            var typed = await TypedPattern.FindTopicsAsync(context.Admin, context.Get(names), context.Get(ifExists));
            var topics = IfExistsOption.Select(context, ifExists, await context.Cluster.DescribeAsync(typed), typed);
            if (topics.Count == 0)
            {
                CommandContext.Errors.WriteLine("There is no such topic, so nothing was deleted.");
                return ExitCode.Done;
            }

            var deletion = new TopicDeletion(context.Admin);
            if (context.Get(execute))
            {
                var queues = await deletion.FindQueuesAsync(topics);
                var readers = await deletion.FindRunningReadersAsync(topics);
                var outcomes = await deletion.ApplyAsync(new(topics));
                context.Warn(queues.Where(one => outcomes.Exists(topic => topic.Name == one.Queue.Topic && topic.Failure is null)));
                context.Warn(readers);
                using var deleted = context.Rows("topic", "action");
                return TopicsCommand.Show(outcomes, topic => deleted.Write(topic.Name, "deleted"));
            }

            var plan = await deletion.PlanAsync(topics);
            using (var rows = context.Rows("topic", "partitions", "records", "action"))
            {
                foreach (var extent in plan.Extents)
                    rows.Write(extent.Topic.Name, extent.Partitions.Count, extent.Records, "would be deleted");
            }

            ExecuteOption.Remind(context, execute, plan.Warnings);
            return ExitCode.Done;
        });
    }
}
