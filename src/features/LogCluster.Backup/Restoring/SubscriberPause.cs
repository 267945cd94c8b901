using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Controllers;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Pauses the restored topics in the running groups that subscribe to them, so that the members continue at the restored offsets instead of
/// their cached positions. The group coordinators resume the groups by themselves (docs/internals/backup.md#restore).
/// </summary>
internal sealed class SubscriberPause(BackupContext node, StepSender steps, RestorePlan plan)
{
    private IEnumerable<PlannedTopic> Topics => plan.Topics.Where(topic => topic.IsPending);

    /// <summary>Adds the running groups to the preview, and plans the offsets that they lack.</summary>
    public async Task PlanAsync()
    {
        var running = await SendAsync(isPreview: true);
        var saved = Topics.SelectMany(topic => topic.Positions).Select(position => position.Group).ToHashSet(StringComparer.Ordinal);
        running.ForEach(group => group.HasCommits |= saved.Contains(group.Name));
        Report(running);
        foreach (var topic in Topics)
            PlanFirstOffsets(
                topic,
                running.Where(group => group.HasCommits && group.Topics.Contains(topic.Name)).Select(group => group.Name)
            );
    }

    /// <summary>
    /// Starts or renews the pause. Throws <see cref="RetryLaterException"/> until it has taken effect, so the caller retries.
    /// </summary>
    public async Task RequireAsync()
    {
        var groups = await SendAsync(isPreview: false);
        Report(groups);
        if (groups.FindAll(group => group is { HasCommits: true, HasRevoked: false }) is [_, ..] pending)
            throw new RetryLaterException(
                $"members of {Excerpt.OfNames(pending.ConvertAll(group => group.Name))} have not revoked their partitions yet"
            );
    }

    private void Report(List<SubscriberList.SubscribedGroup> groups)
    {
        plan.AddNotes(
            from one in groups
            where one.HasCommits
            select $"Group {one.Name} is running. The restore pauses it briefly, and resumes it at the restored offsets."
        );
        plan.AddDifferences(
            from one in groups
            where !one.HasCommits
            select $"Group {one.Name} is running but commits no offsets, so the restore cannot set its position. With "
                + $"auto.offset.reset=latest, it may skip the first new records of {Excerpt.OfNames(one.Topics)}."
        );
    }

    /// <summary>
    /// Starts groups at the log start where they have no offset, because <c>auto.offset.reset=latest</c> would skip new records. This
    /// includes groups that seem stopped: a running librdkafka consumer leaves its group while its only topic is missing.
    /// </summary>
    private void PlanFirstOffsets(PlannedTopic topic, IEnumerable<string> running)
    {
        var committed = topic.Positions.ToLookup(position => position.Group, position => position.Partition, StringComparer.Ordinal);
        var former = topic.Name == topic.Saved.Name && plan.Archive.Id == node.BackupId ? committed.Select(group => group.Key) : [];
        foreach (var group in running.Union(former, StringComparer.Ordinal))
        {
            var missing = topic.Saved.Partitions.ExceptBy(committed[group], saved => saved.Index).ToList();
            foreach (var saved in missing)
                topic.Positions.Add(
                    new()
                    {
                        Group = group,
                        Topic = topic.Name,
                        Partition = saved.Index,
                        Offset = saved.StartOffset,
                    }
                );
            if (missing.Exists(saved => saved.StartOffset < saved.EndOffset))
                plan.Report.Notes.Add($"Group {group} starts at the first record where it has no committed offset in {topic.Name}.");
        }
    }

    private async Task<List<SubscriberList.SubscribedGroup>> SendAsync(bool isPreview)
    {
        if (Topics.Select(topic => topic.Name).ToList() is not [_, ..] names)
            return [];
        var parts = await steps.SendToLeadersAsync(node.Image.FindTopic(SystemTopic.Offsets.Name), RpcCalls.PauseSubscribers, shards =>
            new()
            {
                Shards = shards,
                Topics = names,
                IsPreview = isPreview,
            }
        );
        return [.. parts.SelectMany(part => part.Groups)];
    }
}
