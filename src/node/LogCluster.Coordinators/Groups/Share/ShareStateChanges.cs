using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Share;

/// <summary>
/// Creates and deletes the states of a share group in three steps: the group records its intent, the share coordinators do the work, and
/// the group records the result. One change runs at a time. Derived state of one group.
/// </summary>
internal sealed class ShareStateChanges
{
    /// <summary>The timeout for a state change whose last step never runs. It exceeds the maximum duration of the change's calls.</summary>
    private const int LeaseMs = 20_000;

    private StateChange? _running;
    private long _leaseEndMs;

    /// <summary>The group epoch and partitions at the last check that found no missing state.</summary>
    private (int Epoch, StatePartitions? Partitions) _complete;

    public bool IsBusy(GroupDecisionBuilder decision) => _running is not null && decision.Timers.ElapsedMs < _leaseEndMs;

    /// <summary>
    /// Starts initializing the missing share state of subscribed partitions. Returns null if none is missing or another change is running.
    /// </summary>
    public StateChange? BeginMissing(ShareGroup group, GroupDecisionBuilder decision)
    {
        if (IsBusy(decision) || _complete == (group.Epoch, group.Partitions))
            return null;
        var initialized = group.Partitions.Initialized;
        var known = initialized.Select(partition => partition.TopicId).ToHashSet();
        // A new partition of a topic that the group reads starts at its first record, whatever share.auto.offset.reset says.
        var missing = group
            .Topics.Select(decision.Image.FindTopic)
            .SelectMany(PartitionsOf)
            .Where(partition => !initialized.Contains(partition))
            .ToDictionary(partition => partition, partition => known.Contains(partition.TopicId) ? 0 : ShareState.NoOffset);
        if (missing.Count > 0)
            return Begin(group, missing, [], decision);
        _complete = (group.Epoch, group.Partitions);
        return null;
    }

    /// <summary>
    /// Records the intent to initialize or delete share state, and returns the work to run. That work includes any earlier deletion that
    /// failed.
    /// </summary>
    public StateChange Begin(
        ShareGroup group,
        IReadOnlyDictionary<TopicIdPartition, long> startOffsets,
        IEnumerable<Uuid> deletedTopics,
        GroupDecisionBuilder decision,
        bool isSkip = false
    )
    {
        var (initializing, initialized, deleting) = group.Partitions;
        deleting = deleting.Union(new(deletedTopics));
        var intent = new StatePartitions(
            new(initializing.Where(Stays).Concat(startOffsets.Keys.Except(initialized))),
            new(initialized.Where(Stays)),
            deleting
        );
        if (intent != group.Partitions || deleting.Count > 0)
            decision.Apply(group.Records.Partitions(intent, decision.Image));
        _leaseEndMs = decision.Timers.ElapsedMs + LeaseMs;
        return _running = new StateChange(
            group.Id,
            group.Epoch,
            startOffsets,
            [.. deleting.Select(decision.Image.FindTopic).SelectMany(PartitionsOf)],
            isSkip
        );

        bool Stays(TopicIdPartition partition) => !deleting.Contains(partition.TopicId);
    }

    /// <summary>Finishes a change, and records its result if it succeeded. Returns the overall error code.</summary>
    public ErrorCode End(ShareGroup group, StateChange change, ErrorCode error, GroupDecisionBuilder decision)
    {
        if (!ReferenceEquals(change, _running))
            return ErrorCode.CoordinatorNotAvailable;
        _running = null;
        if (error != ErrorCode.None)
            return error;
        var (initializing, initialized, _) = group.Partitions;
        var created = change.StartOffsets.Keys;
        decision.Apply(
            group.Records.Partitions(new(new(initializing.Except(created)), initialized.Union(new(created)), new([])), decision.Image)
        );
        if (!group.IsEmpty)
            group.BumpEpoch(new(RebalanceCause.TopicsChanged, "more of its partitions are ready"), decision);
        return ErrorCode.None;
    }

    private static IEnumerable<TopicIdPartition> PartitionsOf(TopicImage? topic) =>
        topic is null ? [] : PartitionLists.Of(topic.Id, topic.Partitions.Keys);
}

/// <summary>The share state operations that the share coordinators must perform for one group change. Immutable.</summary>
/// <param name="IsSkip">Whether the offsets identify single records to discard, rather than new start offsets.</param>
internal sealed record StateChange(
    string GroupId,
    int Epoch,
    IReadOnlyDictionary<TopicIdPartition, long> StartOffsets,
    IReadOnlyList<TopicIdPartition> Deleted,
    bool IsSkip
)
{
    public async Task<ErrorCode> RunAsync(IShareStates states)
    {
        var error = await AllAsync(Deleted.Select(partition => states.DeleteAsync(new(GroupId, partition))));
        Func<ShareKey, int, long, Task<ErrorCode>> change = IsSkip ? states.SkipAsync : states.InitializeAsync;
        return error != ErrorCode.None
            ? error
            : await AllAsync(StartOffsets.Select(start => change(new(GroupId, start.Key), Epoch, start.Value)));
    }

    private static async Task<ErrorCode> AllAsync(IEnumerable<Task<ErrorCode>> calls)
    {
        var errors = await calls.InOrderAsync();
        var error = errors.Find(code => code != ErrorCode.None);
        return error.IsRetriable() ? ErrorCode.CoordinatorNotAvailable : error;
    }
}
