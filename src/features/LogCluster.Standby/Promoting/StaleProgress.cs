using LogCluster.Backup.Restoring;
using LogCluster.Backup.Steps;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Removes the committed offsets and share states that a former primary has for the standby's topics. They refer to discarded records, so
/// consumers would skip their replacements. Throws <see cref="RetryLaterException"/>.
/// </summary>
internal sealed class StaleProgress(StandbyContext node, Assessment assessment, RestorePlan plan)
{
    private const int OffsetsPerRequest = 100;

    private readonly Dictionary<string, AssessedTopic> _topics = assessment.Topics.ToDictionary(
        topic => topic.Name,
        StringComparer.Ordinal
    );

    /// <summary>Removes what the sync point does not overwrite. Returns the groups that had progress.</summary>
    public async Task<List<string>> RemoveAsync() => [.. await RemoveOffsetsAsync(), .. await ResetSharesAsync()];

    private async Task<IEnumerable<string>> RemoveOffsetsAsync()
    {
        var local = (await node.Steps.ReadGroupOffsetsAsync(node.Image)).FindAll(one => _topics.ContainsKey(one.Topic));
        var stale = local.ExceptBy(plan.Topics.SelectMany(topic => topic.Positions).Select(KeyOf), KeyOf).ToList();
        foreach (var position in stale)
        {
            // Without a sync point, the local offsets are the only ones.
            var topic = _topics[position.Topic];
            var isKept =
                topic is { Entry: null, Coverage: Coverage.Missing } && (position.TopicId.IsZero || position.TopicId == topic.Image.Id);
            position.Offset = isKept
                ? Math.Min(position.Offset, assessment.Logs.Find(topic.Image.Id, position.Partition)?.EndOffset ?? -1)
                : -1;
            position.TopicId = topic.Image.Id;
        }

        await stale
            .GroupBy(one => one.Group, StringComparer.Ordinal)
            .SelectMany(group => group.Chunk(OffsetsPerRequest))
            .ForEachAsync(StepSender.StepsAtOnce, some =>
                node.Steps.SendAsync(SystemTopic.Offsets, some[0].Group, RpcCalls.RestoreGroupOffsets, new() { Positions = [.. some] })
            );
        return local.Select(one => one.Group);

        static (string, string, int) KeyOf(SavedPosition one) => (one.Group, one.Topic, one.Partition);
    }

    /// <summary>Resets share states instead of deleting them, because their groups still list the partitions.</summary>
    private async Task<IEnumerable<string>> ResetSharesAsync()
    {
        var restored = plan.Topics.Select(topic => topic.Id).ToHashSet();
        var shards = await node.Steps.SendToShardsAsync(SystemTopic.ShareState, node.Image, RpcCalls.ReadShareStates);
        var local = shards.SelectMany(shard => shard.Shares).Where(share => restored.Contains(share.TopicId)).ToList();
        await local.ForEachAsync(StepSender.StepsAtOnce, share =>
        {
            share.State = VersionPrefix.Encode(new ShareSnapshotValue { StartOffset = ShareState.NoOffset });
            var key = new ShareKey(share.Group, new(share.TopicId, share.Partition));
            return node.Steps.SendAsync(SystemTopic.ShareState, $"{key}", RpcCalls.RestoreShareState, new() { Share = share });
        });
        return local.Select(share => share.Group);
    }
}
