using LogCluster.Protocol.MetadataRecords;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Steps;

/// <summary>
/// Changes a standby's topics through the controller. A change fails with <see cref="RetryLaterException"/> if the topic's id or phase
/// differs from the image on which the caller has decided. Thread-safe.
/// </summary>
internal sealed class TopicChanges(StandbyContext node, StandbyState state, MetadataImage image)
{
    /// <summary>The number of concurrent changes, which share one flush of the metadata log.</summary>
    public const int ChangesAtOnce = 32;

    public Task ChangeAsync(string topic, AlterStandbyRequest.CopyChange change)
    {
        (change.Name, change.TopicId, change.Copy) = (topic, image.FindTopic(topic)?.Id ?? Uuid.Zero, TopicCopy.TextOf(topic, image));
        return node.AlterAsync(state, new() { Topic = change });
    }

    public Task DeleteAsync(string topic) => ChangeAsync(topic, new() { IsDeleted = true });

    /// <summary>Sets one key, or removes it if the value is null.</summary>
    public Task SetAsync(string topic, string key, string? value)
    {
        var resource = ConfigResource.Topic(topic);
        List<ConfigRecord> settings =
        [
            .. RestoredRecords.SettingsOf(resource, image).Where(one => one.Name != key),
            resource.ToRecord(key, value),
        ];
        return ChangeAsync(topic, new() { Settings = SavedMetadata.Encode(settings.Where(one => one.Value is not null)) });
    }

    /// <summary>Moves a topic to a phase.</summary>
    /// <param name="source">The source topic; null leaves it unchanged.</param>
    public async Task MoveAsync(string topic, CopyPhase phase, string detail = "", SavedTopic? source = null)
    {
        var known = TopicCopy.Of(topic, image);
        var (sourceId, timeline) = source is null ? (known?.SourceId ?? Uuid.Zero, known?.Timeline ?? 0) : (source.Id, source.Timeline + 1);
        var copy = new TopicCopy(state.Generation, sourceId, timeline, phase, detail);
        await SetAsync(topic, StandbyKeys.Copy, $"{copy}");
        if (phase == CopyPhase.Blocked)
            node.Log.LogStandbyTopicBlocked(topic, detail);
    }
}
