using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Controllers;

namespace LogCluster.Backup.Rounds;

/// <summary>Reports the age of the backup, for the cluster and for each topic. Thread-safe.</summary>
internal sealed class BackupStatus(BackupContext node, BackupCoordinator coordinator)
{
    /// <summary>The monotonic time at which this broker became the backup coordinator, or the repository address was set.</summary>
    public long SinceMs { get; set; } = node.MonotonicMs;

    /// <summary>The age of the last complete restore point. If none exists, the time since backup attempts began.</summary>
    public long AgeMs =>
        coordinator.Epoch switch
        {
            { Newest.CompleteMs: >= 0 and var completeMs } epoch => AgeOf(completeMs, epoch),
            { OldestMs: >= 0 and var oldestMs, Stored: not null } epoch => AgeOf(oldestMs, epoch),
            _ => node.MonotonicMs - SinceMs,
        };

    /// <summary>Returns the backup status for an operator.</summary>
    /// <param name="isVisible">Returns whether the caller may see a topic. An empty name represents cluster-wide information.</param>
    public BackupResponse.BackupStatus Describe(Func<string, bool> isVisible)
    {
        var requests = coordinator.Requests;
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
            Problem =
                !isOn ? ""
                : epoch?.Newest is { Topics: [], ExcludedCount: > 0 } ? "the --include and --exclude patterns select no topic"
                : coordinator.Problem,
            IsDamaged = isOn && coordinator.Maintenance.IsDamaged,
            MissingCount = isOn ? coordinator.Maintenance.MissingCount : 0,
            CoordinatorId = requests.CoordinatorId,
            RequestedCount = requests.RequestedCount,
            ServedCount = requests.ServedCount,
            Notes = epoch is null ? [] : NotesOf(epoch.Newest, image, isVisible),
            Topics = isOn
                ?
                [
                    .. TopicsOf(epoch?.Newest ?? new(), image)
                        .Where(topic => isVisible(topic.Name) && (topic.IsDeleted || node.Selects(topic.Name)))
                        .OrderBy(topic => topic.Name, StringComparer.Ordinal),
                ]
                : [],
            Incomplete = [.. restored[true]],
            Unreleased = [.. restored[false]],
        };
    }

    /// <summary>
    /// Returns the age of a backup timestamp in milliseconds. A clock jump may overstate the age, but never understates it.
    /// </summary>
    private long AgeOf(long timeMs, BackupEpoch epoch)
    {
        var newestMs = epoch.Newest.TimeMs;
        return Math.Max(node.Runtime.WallClockMs, epoch.ExpectedWallClockMs) - newestMs + Math.Abs(newestMs - timeMs);
    }

    private static List<string> NotesOf(RestorePoint point, MetadataImage image, Func<string, bool> isVisible)
    {
        var notes = PointHistory.HintsOf(
            point.Deleted.Where(item => isVisible(item.Topic) && !RestoreOrigin.IsRecovered(item, image)),
            point.Losses.Where(loss => isVisible(loss.Topic))
        );
        if (point.ExcludedCount > 0)
            notes.Add($"The --include and --exclude patterns omit {Plural.Of(point.ExcludedCount, "topic")} from the backup.");
        if (image.Topics.Keys.Count(topic => image.IsStandbyCopy(topic) && isVisible(topic)) is > 0 and var hiddenCount)
            notes.Add(
                $"The backup omits {Plural.Of(hiddenCount, "hidden standby topic")} until the promotion. Back up the source cluster."
            );
        return notes;
    }

    private List<BackupResponse.TopicStatus> TopicsOf(RestorePoint point, MetadataImage image)
    {
        List<BackupResponse.TopicStatus> topics =
        [
            .. from item in point.Deleted
            where item.VirtualHost.Length == 0 && image.FindTopic(item.TopicId) is null
            select new BackupResponse.TopicStatus
            {
                Name = item.Name,
                TopicId = item.TopicId,
                TimeMs = item.TimeMs,
                SizeBytes = item.SizeBytes,
                IsDamaged = coordinator.Maintenance.Lost.Contains((item.TopicId, item.TimeMs)) && !RestoreOrigin.IsRecovered(item, image),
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
