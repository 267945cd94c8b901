using System.Globalization;
using LogCluster.Metadata.Controllers;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Backup.Runtime;

/// <summary>
/// Identifies the saved topic from which a topic was restored. Unlike <c>restore.source</c>, the origin remains after retention is resumed.
/// </summary>
/// <param name="HasGaps">The restore has skipped damaged objects.</param>
/// <param name="HasDelayGaps">The restore has omitted delayed messages, which may belong to this queue.</param>
internal sealed record RestoreOrigin(string BackupId, long TimeMs, Uuid TopicId, bool HasGaps = false, bool HasDelayGaps = false)
{
    private const string GapsFlag = "gaps";
    private const string DelayGapsFlag = "delay-gaps";

    /// <summary>Returns the origin of a topic; null unless a restore or a standby has created it.</summary>
    public static RestoreOrigin? Of(string topic, MetadataImage image) =>
        (image.ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(BackupKeys.OriginKey) ?? image.RestoreSourceOf(topic))?.Split('/')
            is [var backup, var time, var saved, .. var flags]
        && long.TryParse(time, CultureInfo.InvariantCulture, out var timeMs)
        && Uuid.TryParse(saved, out var id)
            ? new(backup, timeMs, id, flags.Contains(GapsFlag), flags.Contains(DelayGapsFlag))
        : TopicCopy.Of(topic, image) is { } copy ? new(BackupId: "", TimeMs: long.MaxValue, copy.SourceId)
        : null;

    /// <summary>Returns the origins of the topics whose restore is incomplete.</summary>
    public static IEnumerable<RestoreOrigin> OfIncomplete(MetadataImage image) =>
        image.Topics.Keys.Where(image.IsRestoring).Select(name => Of(name, image)).OfType<RestoreOrigin>();

    /// <summary>Returns whether the named topic is the original saved topic or a restored copy of it.</summary>
    public static bool IsPresent(string name, Uuid savedId, MetadataImage image) =>
        image.FindTopic(name)?.Id == savedId || Of(name, image)?.TopicId == savedId;

    /// <summary>Finds a saved queue that has survived or was restored under this name; null if the name is free or reused.</summary>
    public static AmqpQueue? FindQueue(QueueRecord saved, string name, TopologyCache? topology, MetadataImage image)
    {
        // A lookup by name hides delay queues from clients.
        var found =
            saved.DelayTopic.Length == 0
                ? topology?.FindQueue(saved.VirtualHost, name)
                : topology?.Queues.Find(queue => (queue.VirtualHost, queue.Name) == (saved.VirtualHost, name));
        return found is not null && IsPresent(found.Record.Topic, saved.TopicId, image) ? found : null;
    }

    /// <summary>
    /// Returns whether a deleted topic or queue exists in the cluster again. A queue does not count merely because its original topic
    /// survived.
    /// </summary>
    public static bool IsRecovered(RestorePoint.DeletedItem item, MetadataImage image) =>
        IsPresent(item.Topic, item.TopicId, image) && (item.VirtualHost.Length == 0 || image.FindTopic(item.TopicId) is null);

    public override string ToString() =>
        $"{BackupId}/{TimeMs}/{TopicId}{(HasGaps ? $"/{GapsFlag}" : "")}{(HasDelayGaps ? $"/{DelayGapsFlag}" : "")}";
}
