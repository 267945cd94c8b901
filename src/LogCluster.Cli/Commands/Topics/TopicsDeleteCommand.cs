using System.CommandLine;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Topics;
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
        var execute = new Option<bool>("--execute")
        {
            Description = "Deletes the topics. Without it the command only shows what would be deleted.",
        };
        var ifExists = IfExistsOption.Create();
        return new LogctlCommand(
            "delete",
            "Deletes topics with all their records.",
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

            if (!context.Get(execute))
            {
                using (var plan = context.Rows("topic", "partitions", "records", "action"))
                {
                    foreach (var topic in topics)
                        plan.Write(topic.Name, topic.Partitions.Count, await CountRecordsAsync(context.Admin, topic), "would be deleted");
                }

                if (topics.Exists(topic => topic.Name == CoordinatorKind.GroupTopic))
                    CommandContext.Errors.WriteLine($"Deleting {CoordinatorKind.GroupTopic} deletes all committed offsets of all groups.");
                foreach (var exchange in await new ExchangeClient(context.Admin).FindAsync())
                {
                    if (
                        topics.Exists(topic =>
                            topic.Name == exchange.Topic.Name || exchange.Targets.Contains(topic.Name, StringComparer.Ordinal)
                        )
                    )
                        CommandContext.Errors.WriteLine(
                            $"An exchange may still have messages to deliver. See: logctl exchanges pending {exchange.Topic.Name}"
                        );
                }

                CommandContext.Errors.WriteLine("Nothing was deleted. Use --execute to delete the topics.");
                return ExitCode.Done;
            }

            return await DeleteAsync(context, topics);
        });
    }

    /// <summary>The number of offsets between log start and log end, which is at least the number of records.</summary>
    private static async Task<long> CountRecordsAsync(AdminClient admin, TopicInfo topic)
    {
        TopicPartition[] partitions = [.. topic.Partitions.Select(partition => new TopicPartition(topic.Name, partition.Partition))];
        var starts = await admin.Offsets.FindAsync(partitions, OffsetClient.Earliest);
        var ends = await admin.Offsets.FindAsync(partitions, OffsetClient.Latest);
        return partitions.Sum(partition => Math.Max(0, ends[partition].Offset - starts[partition].Offset));
    }

    private static async Task<int> DeleteAsync(CommandContext context, List<TopicInfo> topics)
    {
        var results = await context.Admin.Topics.DeleteAsync(topics);
        var exitCode = ExitCode.Done;
        using var rows = context.Rows("topic", "action");
        foreach (var result in results)
        {
            var name = result.Name ?? topics.Find(topic => topic.Id == result.TopicId)?.Name ?? result.TopicId.ToString();
            if (result.ErrorCode == ErrorCode.None)
            {
                rows.Write(name, "deleted");
                continue;
            }

            CommandContext.Errors.WriteLine($"Topic {name}: {result.ErrorCode.Describe(result.ErrorMessage)}.");
            exitCode = ExitCode.Failed;
        }

        return exitCode;
    }
}
