using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Controllers;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Pauses the running groups that subscribe to the restored topics, until their members have revoked all partitions. Otherwise a member
/// would continue at its position in the deleted topic. The group coordinators resume the groups by themselves (decision 0043).
/// </summary>
internal sealed class SubscriberPause(BackupContext node, StepSender steps, RestorePlan plan)
{
    private IEnumerable<PlannedTopic> Topics => plan.Topics.Where(topic => topic.IsPending);

    /// <summary>Adds the groups that the restore would pause to the preview.</summary>
    public async Task PreviewAsync()
    {
        if (plan.OlderBroker is not { } older)
            Report(await SendAsync(isPreview: true, []));
        else if (Topics.Any(topic => topic.Name == topic.Saved.Name && topic.Positions.Count > 0))
            plan.AddDifferences(
                $"Running groups cannot be paused until broker {older} is upgraded, so they may skip records. "
                    + "Stop their members before the restore."
            );
    }

    /// <summary>Starts or renews the pause. Throws <see cref="IOException"/> until it has taken effect, so the caller retries.</summary>
    public async Task RequireAsync()
    {
        if (plan.OlderBroker is not null)
            return;
        var groups = await SendAsync(isPreview: false, []);
        Report(groups);
        // Members commit as they revoke partitions, so only the partitions that still lack an offset afterwards get one.
        if (groups.Where(group => group.HasRevoked).SelectMany(group => group.Uncommitted).ToList() is [_, ..] uncommitted)
            await SendAsync(isPreview: false, await AtLogStartAsync(uncommitted));
        if (groups.FindAll(group => !group.HasRevoked || group.Uncommitted.Count > 0) is [_, ..] pending)
            throw new IOException(
                $"members of {Excerpt.OfNames(pending.ConvertAll(group => group.Name))} have not revoked their partitions yet"
            );
    }

    private void Report(List<SubscriberList.SubscribedGroup> groups)
    {
        var restored = Topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        plan.AddNotes(
            groups.Select(group => $"Group {group.Name} is running. The restore pauses it briefly, and resumes it at the restored offsets.")
        );
        plan.AddNotes(
            from subscriber in groups
            from position in subscriber.Uncommitted
            where !restored.Contains(position.Topic)
            select $"Group {subscriber.Name} resumes at the first record in the partitions of {position.Topic} without a committed offset."
        );
    }

    /// <summary>Sets each position to its log start offset, because <c>auto.offset.reset=latest</c> would skip new records.</summary>
    private async Task<List<SavedPosition>> AtLogStartAsync(List<SavedPosition> positions)
    {
        foreach (var same in positions.GroupBy(position => position.TopicId))
        {
            var topic = node.Image.FindTopic(same.Key) ?? throw new IOException($"the topic {same.First().Topic} has just changed");
            var ranges = plan.Topics.Find(one => one.Id == topic.Id)?.Saved.Partitions
                ?? await steps.ReadOffsetRangesAsync(
                    topic,
                    same.Select(one => one.Partition).Where(topic.Partitions.ContainsKey).Distinct()
                );
            var starts = ranges.ToDictionary(range => range.Index, range => range.StartOffset);
            foreach (var position in same)
                position.Offset = starts.GetValueOrDefault(position.Partition);
        }

        return positions;
    }

    private async Task<List<SubscriberList.SubscribedGroup>> SendAsync(bool isPreview, List<SavedPosition> firstCommits)
    {
        if (Topics.Select(topic => topic.Name).ToList() is not [_, ..] names)
            return [];
        var parts = await steps.SendToLeadersAsync(node.Image.FindTopic(SystemTopic.Offsets.Name), RpcCalls.PauseSubscribers, shards =>
            new()
            {
                Shards = shards,
                Topics = names,
                IsPreview = isPreview,
                FirstCommits = firstCommits,
            }
        );
        return [.. parts.SelectMany(part => part.Groups)];
    }
}
