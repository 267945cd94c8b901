using LogCluster.Backup.Restoring;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Following;

/// <summary>
/// Makes the standby's topics, partitions and settings match a new sync point, and advances each <see cref="CopyPhase"/>. A topic that
/// cannot follow gets a problem in the point. An instance serves one round.
/// </summary>
internal sealed class TopicFollower(StandbyContext node, SourceClient source, IndexedPoint point, CancellationToken stop)
{
    private StandbyState State => source.State;

    /// <summary>
    /// Follows all topics. Throws <see cref="PermanentFailureException"/>, and changes nothing, if the source was reinstalled.
    /// </summary>
    public async Task RunAsync(IndexedPoint? stored)
    {
        var (image, topics) = (node.Image, node.SelectedBy(State));
        var known = topics
            .Select(topic => TopicCopy.CurrentOf(topic.Name, image))
            .Where(copy => copy?.Phase is CopyPhase.Following or CopyPhase.Blocked)
            .Select(copy => copy!.SourceId)
            .ToList();
        var present = point.TopicIds.ToHashSet();
        if (known.Count > 0 && !present.Overlaps(known.Concat(stored?.Sync.InternalTopicIds ?? [])))
            throw new PermanentFailureException(
                "the source has none of the copied topics, so it may have lost its data; "
                    + "run logctl standby failover, resync --force or stop"
            );
        // A failback discards the records of the former primary's open transactions, which therefore must not commit.
        if (topics.Exists(topic => TopicCopy.CurrentOf(topic.Name, image) is null))
            await new LeaderCalls(node, State).AbortTransactionsAsync();
        if (point.HasLostMetadataSince(stored))
            await topics.ForEachAsync(TopicChanges.ChangesAtOnce, topic => BlockIfLostAsync(topic.Name, present, image));
        await FollowDeletionsAsync();
        await point
            .Topics.Where(topic => topic.Problem.Length == 0)
            .ForEachAsync(TopicChanges.ChangesAtOnce, async topic =>
            {
                try
                {
                    await FollowAsync(topic);
                }
                catch (Exception e) when (e.IsExpected())
                {
                    topic.Problem = e.Message.TrimEnd('.');
                }
            });
    }

    /// <summary>Marks or removes the topics that the sync point lacks.</summary>
    public Task FollowDeletionsAsync() =>
        node.SelectedBy(State)
            .Where(topic => point.Find(topic.Name) is null)
            .ForEachAsync(TopicChanges.ChangesAtOnce, topic => OnDeletedAsync(topic, node.Image));

    private Task BlockIfLostAsync(string topic, HashSet<Uuid> present, MetadataImage image) =>
        TopicCopy.CurrentOf(topic, image) is { Phase: CopyPhase.Following } copy && !present.Contains(copy.SourceId)
            ? ChangesOf(image).MoveAsync(topic, CopyPhase.Blocked, "the source has lost the topic")
            : Task.CompletedTask;

    private Task OnDeletedAsync(TopicImage topic, MetadataImage image) =>
        TopicCopy.CurrentOf(topic.Name, image)?.Phase switch
        {
            // A blocked topic may have the only copy of its records.
            CopyPhase.Deleted or CopyPhase.Blocked => Task.CompletedTask,
            null or CopyPhase.Replacing when node.IsManaged(topic.Name) => DiscardAsync(topic, image),
            CopyPhase.Replacing => ChangesOf(image).DeleteAsync(topic.Name),
            _ => ChangesOf(image).MoveAsync(topic.Name, CopyPhase.Deleted, $"{node.Time.WallClockMs()}"),
        };

    /// <summary>Saves and deletes the records of a managed topic that only this cluster has.</summary>
    private async Task DiscardAsync(TopicImage topic, MetadataImage image)
    {
        await new LeaderCalls(node, State).TruncateLeadersAsync([.. LeaderCalls.LogsOf(topic)]);
        await ChangesOf(image).DeleteAsync(topic.Name);
    }

    private async Task FollowAsync(SavedTopic saved)
    {
        stop.ThrowIfCancellationRequested();
        var image = node.Image;
        var (topic, phase) = (image.FindTopic(saved.Name), TopicCopy.CurrentOf(saved.Name, image)?.Phase);
        if (phase == CopyPhase.Blocked)
            return;
        if (topic is null)
            await UpdateAsync(saved, image);
        else if (phase != CopyPhase.Replacing && !RejoinPlanner.AreRelated(topic, saved, image))
            await OnRecreatedAsync(topic, saved, image, isCopy: phase is not null);
        else if (phase is CopyPhase.Following or CopyPhase.Deleted)
            await UpdateAsync(saved, image);
        else
            await RejoinAsync(topic, saved, image);
    }

    private async Task OnRecreatedAsync(TopicImage topic, SavedTopic saved, MetadataImage image, bool isCopy)
    {
        if (!isCopy && node.IsManaged(saved.Name))
            await DiscardAsync(topic, image);
        // Applications delete and declare queues routinely.
        else if (node.IsOfQueue(saved.Name))
            await ReplaceAsync(saved, image);
        else
            await ChangesOf(image).MoveAsync(saved.Name, CopyPhase.Blocked, "the source has deleted the topic, and created it again");
    }

    /// <summary>Discards what differs from the source. Only <c>start</c> and <c>resync</c> lead here.</summary>
    private async Task RejoinAsync(TopicImage topic, SavedTopic saved, MetadataImage image)
    {
        var (phase, leaders) = (TopicCopy.CurrentOf(topic.Name, image)?.Phase, new LeaderCalls(node, State));
        Invariant.Check(phase is null or CopyPhase.Truncating or CopyPhase.Replacing);
        var plan = await new RejoinPlanner(node, source, point).PlanAsync(topic);
        // The phase comes first, because a truncated log no longer shows why it must be replaced.
        var next = plan.FullCopyReason is null && phase != CopyPhase.Replacing ? CopyPhase.Truncating : CopyPhase.Replacing;
        if (next != phase)
            await ChangesOf(image).MoveAsync(topic.Name, next, source: saved);
        image = node.Image;
        if (next == CopyPhase.Truncating)
        {
            await leaders.TruncateAsync(plan.Truncations, stop);
            await leaders.ReleaseAsync([.. LeaderCalls.LogsOf(topic)]);
            await UpdateAsync(saved, image, startsEpoch: true);
            return;
        }

        if (plan.SavesRecords)
            await leaders.TruncateLeadersAsync(plan.Truncations);
        await ReplaceAsync(saved, image);
    }

    private async Task ReplaceAsync(SavedTopic saved, MetadataImage image)
    {
        await ChangesOf(image).DeleteAsync(saved.Name);
        await UpdateAsync(saved, node.Image);
    }

    /// <summary>Creates a copy, or gives it the partitions, settings and leader epochs that it lacks.</summary>
    private Task UpdateAsync(SavedTopic saved, MetadataImage image, bool startsEpoch = false)
    {
        var current = image.FindTopic(saved.Name)?.Partitions.Values.Select(partition => partition.LeaderEpoch.Value).ToList() ?? [];
        if (current.Count > saved.Partitions.Count)
            throw new RetryLaterException(
                "the source has fewer partitions than the copy; if this lasts, run logctl standby resync --force"
            );
        var epochs = saved.Partitions.ConvertAll(one =>
            LeaderEpochJump.For(one.Index < current.Count ? current[one.Index] : -1, one.LeaderEpoch, node.Failpoints.EpochJump)
        );
        var settings = point.SettingsOf(saved, image, node.Config);
        if (epochs.SequenceEqual(current) && RestoredRecords.ChangesTo(settings, ConfigResource.Topic(saved.Name), image) is [])
            return Task.CompletedTask;
        var change = new AlterStandbyRequest.CopyChange
        {
            ReplicationFactor = RestorePlanner.ReplicationFactorOf(saved, point.IsOfQueue(saved.Name), image, node.Config),
            Settings = SavedMetadata.Encode(settings),
            LeaderEpochs = epochs,
            StartsEpoch = startsEpoch,
        };
        return ChangesOf(image).ChangeAsync(saved.Name, change);
    }

    private TopicChanges ChangesOf(MetadataImage image) => new(node, State, image);
}
