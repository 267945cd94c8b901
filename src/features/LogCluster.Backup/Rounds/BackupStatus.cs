using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Controllers;

namespace LogCluster.Backup.Rounds;

/// <summary>Reports the age of the backup, for the cluster and for each topic. Thread-safe.</summary>
internal sealed class BackupStatus(BackupContext node, BackupCoordinator coordinator)
{
    /// <summary>When this broker became the coordinator, or the backup got its address, on the wall clock.</summary>
    public long SinceMs { get; set; } = node.Runtime.WallClockMs;

    /// <summary>The age of the last complete restore point. Without one, it is the time for which the cluster has tried.</summary>
    public long AgeMs =>
        Math.Max(
            0,
            node.Runtime.WallClockMs
                - coordinator.Epoch switch
                {
                    { Newest.CompleteMs: >= 0 and var completeMs } => completeMs,
                    { OldestMs: >= 0 and var oldestMs } => oldestMs,
                    _ => SinceMs,
                }
        );

    /// <summary>Returns the backup status for an operator.</summary>
    /// <param name="isVisible">Whether the caller may know a topic.</param>
    public BackupResponse.BackupStatus Describe(Func<string, bool> isVisible)
    {
        var (config, image, epoch) = (node.Config, node.Image, coordinator.Epoch);
        var restored = image
            .Topics.Keys.Where(name => image.RestoreSourceOf(name) is not null && isVisible(name))
            .ToLookup(image.IsRestoring);
        var isOn = node.Address.Length > 0;
        return new()
        {
            Address = node.Address,
            BackupId = node.BackupId,
            LagMs = config.BackupLagMs,
            RetentionMs = config.BackupRetentionMs,
            WallClockMs = node.Runtime.WallClockMs,
            CompleteMs = epoch?.Newest.CompleteMs ?? -1,
            OldestMs = epoch?.OldestMs ?? -1,
            IsLate = isOn && AgeMs > config.BackupLagMs,
            LacksCredentials = isOn && image.Credentials.Users.Count > 0 && config.BackupKey is not { Length: > 0 },
            Problem = isOn ? coordinator.Problem : "",
            Topics = isOn
                ?
                [
                    .. TopicsOf(epoch?.Newest ?? new(), image)
                        .Where(topic => isVisible(topic.Name))
                        .OrderBy(topic => topic.Name, StringComparer.Ordinal),
                ]
                : [],
            Incomplete = [.. restored[true]],
            Unreleased = [.. restored[false]],
        };
    }

    private static List<BackupResponse.TopicStatus> TopicsOf(RestorePoint point, MetadataImage image)
    {
        List<BackupResponse.TopicStatus> topics =
        [
            .. from item in point.Deleted
            where item.VirtualHost.Length == 0
            select new BackupResponse.TopicStatus
            {
                Name = item.Name,
                TopicId = item.TopicId,
                TimeMs = item.TimeMs,
                SizeBytes = item.SizeBytes,
            },
            .. from topic in point.Topics
            select new BackupResponse.TopicStatus
            {
                Name = topic.Name,
                TopicId = topic.Id,
                TimeMs = topic.TimeMs,
                SizeBytes = topic.Partitions.Sum(one => one.SizeBytes),
                EndOffsetSum = topic.TimeMs == point.TimeMs ? topic.Partitions.Sum(one => one.EndOffset) : -1,
                Problem = topic.Problem,
            },
            .. from topic in image.Topics.Values.ExceptBy(point.Topics.Select(saved => saved.Id), topic => topic.Id)
            where BackupKeys.Covers(topic, image)
            select new BackupResponse.TopicStatus
            {
                Name = topic.Name,
                TopicId = topic.Id,
                TimeMs = -1,
            },
        ];
        var queues = Definitions
            .Of(point)
            .Queues.Where(queue => queue.OwnsTopic)
            .Select(queue => (queue.TopicId, queue.Name))
            .Concat(
                point
                    .Deleted.Where(item => item.VirtualHost.Length > 0 && image.FindTopic(item.TopicId) is null)
                    .Select(item => (item.TopicId, item.Name))
            )
            .ToLookup(queue => queue.TopicId, queue => queue.Name);
        foreach (var topic in topics)
            (topic.Queue, topic.IsDeleted) = (queues[topic.TopicId].FirstOrDefault(""), image.FindTopic(topic.TopicId) is null);
        return topics;
    }
}
