using System.CommandLine;
using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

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
        var controller = await context.Cluster.ControllerAsync();
        using var response = await controller.SendAsync(
            new DeleteTopicsRequest
            {
                TimeoutMs = context.Cluster.TimeoutMs,
                // Deletes by id, so that a new topic with the same name survives.
                Topics = [.. topics.Select(topic => new DeleteTopicsRequest.DeleteTopicState { TopicId = topic.Id })],
                TopicNames = [.. topics.Select(topic => topic.Name)],
            }
        );
        var exitCode = ExitCode.Done;
        using var rows = context.Rows("topic", "action");
        foreach (var result in response.Body.Responses)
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
