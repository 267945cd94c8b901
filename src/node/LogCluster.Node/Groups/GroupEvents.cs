using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Groups;

/// <summary>The log messages of the group and share coordinators.</summary>
public static partial class GroupEvents
{
    /// <summary>The maximum number of members named in a log line. A group may have hundreds.</summary>
    private const int MembersMax = 8;

    public static void Report(this ILogger logger, GroupRebalance rebalance)
    {
        if (logger.IsEnabled(LogLevel.Information))
            LogGroupRebalanced(
                logger,
                Excerpt.Of(rebalance.GroupId),
                new Duration(rebalance.Duration),
                rebalance.Generation,
                rebalance.MemberCount,
                ReasonOf(rebalance)
            );
    }

    private static string ReasonOf(in GroupRebalance rebalance) =>
        rebalance.Missing.Count == 0
            ? Excerpt.Of(rebalance.Reason.Text)
            : $"{Excerpt.Of(rebalance.Reason.Text)}; it waited for {NamesOf(rebalance.Missing)}, which did not rejoin";

    public static void Report(this ILogger logger, GroupWait wait)
    {
        if (logger.IsEnabled(LogLevel.Warning))
            LogGroupWaiting(logger, Excerpt.Of(wait.GroupId), new Duration(wait.Duration), NamesOf(wait.Missing));
    }

    public static void ReportEvicted(this ILogger logger, IReadOnlyList<IdleGroup> groups)
    {
        var byKind = groups.ToLookup(group => group.HasOffsets);
        if (byKind[true].ToList() is [.., var last] committed && logger.IsEnabled(LogLevel.Warning))
            LogGroupsEvicted(
                logger,
                committed.Count,
                new Duration(TimeSpan.FromMilliseconds(last.IdleMs)),
                NamesOf(committed.ConvertAll(group => group.Id))
            );
        if (byKind[false].ToList() is [_, ..] others && logger.IsEnabled(LogLevel.Information))
            LogUncommittedGroupsEvicted(logger, others.Count, NamesOf(others.ConvertAll(group => group.Id)));
    }

    [LoggerMessage(
        EventId = EventIds.UncommittedGroupsEvicted,
        Level = LogLevel.Information,
        Message = "Deleted {Count} groups without members that never committed an offset, because the group memory pool is nearly full: "
            + "{Names}"
    )]
    private static partial void LogUncommittedGroupsEvicted(ILogger logger, int count, string names);

    [LoggerMessage(
        EventId = EventIds.GroupsEvicted,
        Level = LogLevel.Warning,
        Message = "Deleted the offsets of {Count} groups that were idle for at least {Duration}, because the group memory pool is nearly "
            + "full: {Names}. To retain offsets longer, delete unused groups or give the node more memory"
    )]
    private static partial void LogGroupsEvicted(ILogger logger, int count, Duration duration, string names);

    public static void ReportSkipped(this ILogger logger, string group, TopicPartition id, SkippedRecords skipped)
    {
        if (logger.IsEnabled(LogLevel.Warning))
            LogGroupSkippedRecords(
                logger,
                Excerpt.Of(group),
                skipped.Count,
                id,
                $"--topic {id.Topic}:{id.Partition} --to {skipped.FromOffset}"
            );
    }

    [LoggerMessage(
        EventId = EventIds.GroupSkippedRecords,
        Level = LogLevel.Warning,
        Message = "Group {Group} skipped up to {Count} readable records of {Partition}, because its position was deleted and its consumer "
            + "jumped to the end. To read them, pause the group and run logctl offsets reset with {Operation}"
    )]
    private static partial void LogGroupSkippedRecords(
        ILogger logger,
        string group,
        long count,
        TopicPartition partition,
        string operation
    );

    private static string NamesOf(IReadOnlyList<string> members) =>
        string.Join(", ", members.Take(MembersMax).Select(member => Excerpt.Of(member)))
        + (members.Count > MembersMax ? $" and {members.Count - MembersMax} more" : "");

    [LoggerMessage(
        EventId = EventIds.GroupRebalanced,
        Level = LogLevel.Information,
        Message = "Group {Group} rebalanced in {Duration}, because {Reason}. Generation: {Epoch}, members: {Count}"
    )]
    private static partial void LogGroupRebalanced(ILogger logger, string group, Duration duration, int epoch, int count, string reason);

    [LoggerMessage(
        EventId = EventIds.GroupWaiting,
        Level = LogLevel.Warning,
        Message = "Group {Group} has been rebalancing for {Duration}, because these members have not rejoined: {Missing}"
    )]
    private static partial void LogGroupWaiting(ILogger logger, string group, Duration duration, string missing);

    [LoggerMessage(
        EventId = EventIds.GroupsLoaded,
        Level = LogLevel.Information,
        Message = "This broker coordinates the groups of {Partitions}. Loaded {Count} groups in {Duration}"
    )]
    public static partial void LogGroupsLoaded(this ILogger logger, PartitionList partitions, int count, Duration duration);

    [LoggerMessage(
        EventId = EventIds.GroupsMoved,
        Level = LogLevel.Information,
        Message = "This broker no longer coordinates the groups of {Partitions}"
    )]
    public static partial void LogGroupsMoved(this ILogger logger, PartitionList partitions);

    [LoggerMessage(
        EventId = EventIds.OffsetsTopicMissing,
        Level = LogLevel.Warning,
        Message = "Consumer groups are unavailable, because __consumer_offsets cannot be created yet: {Reason}"
    )]
    public static partial void LogOffsetsTopicMissing(this ILogger logger, string reason);

    [LoggerMessage(
        EventId = EventIds.ShareStatesLoaded,
        Level = LogLevel.Information,
        Message = "This broker stores the share states of {Partitions}. Loaded {Count} states in {Duration}"
    )]
    public static partial void LogShareStatesLoaded(this ILogger logger, PartitionList partitions, int count, Duration duration);

    [LoggerMessage(
        EventId = EventIds.ShareStatesMoved,
        Level = LogLevel.Information,
        Message = "This broker no longer stores the share states of {Partitions}"
    )]
    public static partial void LogShareStatesMoved(this ILogger logger, PartitionList partitions);

    [LoggerMessage(
        EventId = EventIds.ShareTopicMissing,
        Level = LogLevel.Warning,
        Message = "Share groups are unavailable, because __share_group_state cannot be created yet: {Reason}"
    )]
    public static partial void LogShareTopicMissing(this ILogger logger, string reason);
}
