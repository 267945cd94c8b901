using LogCluster.Admin.Amqp;
using LogCluster.Admin.Backups;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>Deletes topics with their records. It deletes by id, so a new topic with the same name survives.</summary>
public sealed class TopicDeletion(AdminClient admin)
{
    /// <summary>Counts the records, and finds the visible groups and exchanges that depend on the topics.</summary>
    public async Task<DeletionPlan> PlanAsync(IReadOnlyList<TopicInfo> topics)
    {
        var names = topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        var extents = await TopicSurvey.RunAsync(admin, topics, withSizes: false);
        var counts = extents.SelectMany(topic => topic.Partitions, (_, partition) => partition.Records).ToList();
        var ((groups, omittedCount), gaps) = await admin.Cluster.WithGapsAsync(admin.Groups.DescribeVisibleAsync);
        admin.Cluster.Gaps.Add(gaps);
        var readers = groups.Zip(await admin.Commits.OfAsync(groups)).Where(group => group.Second.Keys.Any(id => names.Contains(id.Topic)));
        var exchanges = (await new ExchangeClient(admin).FindAsync()).FindAll(exchange =>
            names.Overlaps([exchange.Topic.Name, .. exchange.Targets])
        );
        if (
            exchanges.Find(exchange => exchange.IsManaged && !names.Overlaps(exchange.Targets)) is { Bindings: [var target] } alone
            && (await admin.Cluster.DescribeAsync([target])).Topics.ContainsKey(target)
        )
            throw new AdminException(
                $"{alone.Topic.Name} stores the pending RocketMQ messages of {target}, and is deleted with that topic."
            );
        var queues = await FindQueuesAsync(topics);
        var copies = await FindCopiesAsync(extents);
        return new(topics)
        {
            Extents = extents,
            Warnings =
            [
                new PlanWarning.RecordsDeleted(counts.Sum() ?? 0, counts.Count, IsPartial: counts.Contains(null))
                {
                    HasBackup = copies.Count > 0,
                },
                .. copies,
                .. topics.Where(topic => topic.IsInternal).Select(topic => new PlanWarning.InternalTopicDeleted(topic.Name)),
                .. queues,
                .. readers
                    .Where(group => !queues.Exists(one => one.Queue.Group == group.First.Group))
                    .Select(group => new PlanWarning.OffsetsLost(group.First.Group)),
                .. RunningReadersOf(topics, groups),
                .. omittedCount > 0 ? new PlanWarning[] { new PlanWarning.GroupsUnchecked(omittedCount) } : [],
                .. gaps
                    .OfflineStates.Where(state => state.Kind == OfflineKind.Groups)
                    .Select(state => new PlanWarning.GroupsOffline(state.Name)),
                .. exchanges.Where(one => one.IsManaged).Select(one => new PlanWarning.ExchangeDeleted(one.Topic.Name)),
                .. exchanges.Where(one => !one.IsManaged).Select(one => new PlanWarning.ExchangeAffected(one.Topic.Name)),
            ],
        };
    }

    /// <summary>Finds the AMQP queues that would be deleted with these topics, without waiting for partition leaders.</summary>
    public async Task<List<PlanWarning.TopicOfQueue>> FindQueuesAsync(IReadOnlyList<TopicInfo> topics)
    {
        var queues = (await new ManagementClient(admin.Cluster).StorageAsync()).ToLookup(queue => queue.Topic, StringComparer.Ordinal);
        return [.. topics.SelectMany(topic => queues[topic.Name]).Select(queue => new PlanWarning.TopicOfQueue(queue, IsDeleted: true))];
    }

    /// <summary>Finds the running groups that consume these topics. An unavailable coordinator must not prevent a deletion.</summary>
    public async Task<List<PlanWarning>> FindRunningReadersAsync(IReadOnlyList<TopicInfo> topics)
    {
        var ((groups, _), _) = await admin.Cluster.WithGapsAsync(admin.Groups.DescribeVisibleAsync);
        return [.. RunningReadersOf(topics, groups)];
    }

    private static IEnumerable<PlanWarning> RunningReadersOf(IReadOnlyList<TopicInfo> topics, List<GroupDescription> groups)
    {
        var names = topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        return groups
            .Where(group =>
                !group.IsQueue && group.Members.SelectMany(member => member.Partitions ?? []).Any(id => names.Contains(id.Topic))
            )
            .Select(group => new PlanWarning.PositionsCached(group.Group));
    }

    /// <summary>Deletes as many topics as it can, and returns the outcome for each.</summary>
    public Task<List<TopicOutcome>> ApplyAsync(DeletionPlan plan) => admin.Topics.DeleteAsync(plan.Topics);

    /// <summary>
    /// Reports what the backup contains of each topic. Empty without a backup, and for a caller that may not describe the cluster.
    /// </summary>
    private async Task<List<PlanWarning.TopicInBackup>> FindCopiesAsync(IReadOnlyList<TopicExtent> extents)
    {
        if (extents.Any(extent => extent.Topic.IsInternal) || await admin.Backups.TryDescribeAsync() is not { Address.Length: > 0 } backup)
            return [];
        return
        [
            .. from extent in extents
            let copy = backup.Topics.Find(topic => topic.TopicId == extent.Topic.Id)
            let isCounted = copy?.EndOffsetSum >= 0 && extent.Partitions.All(partition => partition.EndOffset is not null)
            let newerCount = isCounted ? extent.Partitions.Sum(partition => partition.EndOffset) - copy.EndOffsetSum : null
            select new PlanWarning.TopicInBackup(
                extent.Topic.Name,
                BackupClient.AgeSecondsOf(backup, copy?.TimeMs ?? -1),
                newerCount < 0 ? 0 : newerCount,
                backup.RetentionMs
            ),
        ];
    }
}

/// <summary>The topics to delete. Callers without a preview construct the plan directly, to avoid waiting for partition leaders.</summary>
public sealed record DeletionPlan(IReadOnlyList<TopicInfo> Topics)
{
    public IReadOnlyList<TopicExtent> Extents { get; init; } = [];

    public IReadOnlyList<PlanWarning> Warnings { get; init; } = [];
}
