using System.CommandLine;
using System.Globalization;
using LogCluster.Cli.Client;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands;

/// <summary><c>logctl topics trim</c>: deletes the oldest records, by moving the log start offset forward (DeleteRecords).</summary>
internal static class TopicsTrimCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var names = new Argument<string[]>("topic")
        {
            Description = "Topics, or partitions of them (orders:0,1).",
            Arity = ArgumentArity.OneOrMore,
        };
        var to = new Option<string>("--to")
        {
            Description = $"The first record to keep: {OffsetPosition.Help}.",
            HelpName = "WHERE",
            Required = true,
        };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "trim",
            "Deletes the oldest records of topics.",
            "logctl topics trim orders --to 7d",
            "logctl topics trim orders:0 --to 5000 --execute",
            "logctl topics trim orders --to latest --execute"
        )
        {
            names,
            to,
            execute,
        }.WithChange(common, async context =>
        {
            var position = OffsetPosition.Parse("--to", context.Get(to)!);
            var partitions = await TopicSelection.ResolveAsync(context.Cluster, TopicSelection.Parse(context.Get(names)));
            var starts = await context.Cluster.FindOffsetsAsync(partitions, OffsetQueries.Earliest);
            // Records may arrive meanwhile, so the ends are read last.
            var targets = await position.ResolveAsync(context.Cluster, partitions);
            var ends = await context.Cluster.FindOffsetsAsync(partitions, OffsetQueries.Latest);
            foreach (var (partition, target) in targets)
            {
                if (target > ends[partition].Offset)
                    throw new LogctlException($"Offset {target} is outside of {partition}, whose log ends at {ends[partition].Offset}.");
            }

            // A log start offset never moves back.
            var trimmed = new SortedDictionary<TopicPartition, long>(
                targets.Where(entry => entry.Value > starts[entry.Key].Offset).ToDictionary()
            );
            var failed = context.Get(execute) ? await TrimAsync(context.Cluster, trimmed) : [];
            using (var rows = context.Rows("topic", "partition", "logStartOffset", "newStartOffset", "records", "action"))
            {
                foreach (var partition in partitions)
                {
                    var start = starts[partition].Offset;
                    var target = trimmed.GetValueOrDefault(partition, start);
                    rows.Write(
                        partition.Topic,
                        partition.Partition,
                        start,
                        target,
                        target - start,
                        target == start
                            ? "nothing to delete"
                            : failed.GetValueOrDefault(partition) ?? ExecuteOption.Action(context, execute, "delete")
                    );
                }
            }

            ExecuteOption.Remind(context, execute);
            if (context.Get(execute) && trimmed.Count > failed.Count)
                CommandContext.Errors.WriteLine(
                    "The files of whole segments are deleted within "
                        + $"{Shown.Duration(await DelaySecondsAsync(context.Cluster, trimmed.Keys.First()))}."
                );
            if (failed.Count > 0)
                throw new LogctlException($"{failed.Count} of {trimmed.Count} partitions were not trimmed.");
        });
    }

    /// <summary>The broker deletes segments in its next round of retention, and their files a while later.</summary>
    private static async Task<double> DelaySecondsAsync(Cluster cluster, TopicPartition partition)
    {
        var leader = (await cluster.DescribeCachedAsync([partition.Topic])).Require(partition.Topic).Find(partition.Partition)!.Leader;
        var interval = await ConfigClient.ReadAsync(cluster, ResourceName.Parse($"broker/{leader}"), "log.retention.check.interval.ms");
        var delay = await ConfigClient.ReadAsync(cluster, ResourceName.Topic(partition.Topic), "file.delete.delay.ms");
        return (double.Parse(interval ?? "0", CultureInfo.InvariantCulture) + double.Parse(delay ?? "0", CultureInfo.InvariantCulture))
            / 1000;
    }

    /// <summary>Returns the partitions that could not be trimmed, with the reasons.</summary>
    private static async Task<SortedDictionary<TopicPartition, string>> TrimAsync(
        Cluster cluster,
        SortedDictionary<TopicPartition, long> targets
    )
    {
        var failed = new SortedDictionary<TopicPartition, string>();
        await cluster.ForEachLeaderAsync(targets.Keys, (leader, partitions) => TrimAsync(cluster, leader, partitions, targets, failed));
        return failed;
    }

    private static async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> TrimAsync(
        Cluster cluster,
        BrokerConnection leader,
        IReadOnlyList<TopicPartition> partitions,
        SortedDictionary<TopicPartition, long> targets,
        SortedDictionary<TopicPartition, string> failed
    )
    {
        using var response = await leader.SendAsync(
            new DeleteRecordsRequest
            {
                TimeoutMs = cluster.TimeoutMs,
                Topics =
                [
                    .. partitions
                        .GroupBy(partition => partition.Topic, StringComparer.Ordinal)
                        .Select(topic => new DeleteRecordsRequest.DeleteRecordsTopic
                        {
                            Name = topic.Key,
                            Partitions =
                            [
                                .. topic.Select(partition => new DeleteRecordsRequest.DeleteRecordsPartition
                                {
                                    PartitionIndex = partition.Partition,
                                    Offset = targets[partition],
                                }),
                            ],
                        }),
                ],
            }
        );
        var retries = new List<(TopicPartition, ErrorCode)>();
        foreach (var topic in response.Body.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                var id = new TopicPartition(topic.Name, partition.PartitionIndex);
                if (partition.ErrorCode.IsRetriable())
                {
                    retries.Add((id, partition.ErrorCode));
                }
                else if (partition.ErrorCode != ErrorCode.None)
                {
                    lock (failed)
                        failed[id] = partition.ErrorCode.Describe();
                }
            }
        }

        return retries;
    }
}
