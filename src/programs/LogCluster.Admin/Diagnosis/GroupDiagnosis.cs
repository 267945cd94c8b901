using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Search;
using LogCluster.Admin.Topics;
using LogCluster.Admin.Transactions;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Diagnosis;

/// <summary>Gets the statuses of groups from their coordinators, and looks up the transaction or the key behind a problem.</summary>
public sealed class GroupDiagnosis(AdminClient admin, CancellationToken cancellation)
{
    /// <summary>Returns a status of each group, worst first.</summary>
    /// <param name="observation">
    /// How long to sample groups whose coordinator reports no status. Null samples only lagging or rebalancing groups, until the cause is
    /// known.
    /// </param>
    public async Task<List<DiagnosedGroup>> RunAsync(IReadOnlyList<GroupDescription> groups, TimeSpan? observation)
    {
        groups = [.. groups.DistinctBy(group => group.Group, StringComparer.Ordinal)];
        var judged = new List<DiagnosedGroup>();
        var unjudged = new List<(GroupDescription, GroupNotes?)>();
        foreach (var (group, notes) in groups.Zip(await admin.Notes.WithStatusesAsync(groups)))
        {
            if (notes is { Status.Condition.Length: > 0 })
                judged.Add(new(group, notes, notes.Status.ToStatus(group.ToSample(notes.WallClockMs))));
            else
                unjudged.Add((group, notes));
        }

        await NoteGapsAsync([.. judged.SelectMany(group => group.Lags).Where(lag => lag.Records is null).Select(lag => lag.Partition)]);
        if (unjudged.Count > 0)
            judged.AddRange(await new GroupWatch(admin, cancellation).RunAsync(unjudged, observation));
        var storage = groups.Any(group => group.IsQueue) ? await new ManagementClient(admin.Cluster).StorageAsync() : [];
        var queues = storage.ToLookup(queue => queue.Group, StringComparer.Ordinal);
        var results = new List<DiagnosedGroup>();
        foreach (
            var group in judged
                .OrderByDescending(group => group.Status.Condition)
                .ThenBy(group => group.Description.Group, StringComparer.Ordinal)
        )
            results.Add(await ExplainAsync(group with { Declared = queues[group.Description.Group].FirstOrDefault() }));
        return results;
    }

    /// <summary>
    /// Queries the leaders of unmeasured partitions to record the reasons as gaps, because coordinators do not report them.
    /// </summary>
    private async Task NoteGapsAsync(HashSet<TopicPartition> unmeasured)
    {
        if (unmeasured.Count == 0)
            return;
        var topics = (await admin.Cluster.DescribeAsync(unmeasured.Select(id => id.Topic).Distinct(StringComparer.Ordinal))).Topics.Values;
        await admin.Offsets.FindKnownAsync(
            topics.SelectMany(topic => topic.Places).Where(place => unmeasured.Contains(place.Id)),
            OffsetClient.Latest
        );
    }

    private async Task<DiagnosedGroup> ExplainAsync(DiagnosedGroup group)
    {
        if (group.Notes is { IsHeld: true })
        {
            var topics = group.Lags.Select(lag => lag.Partition.Topic);
            group = group with { FannedOutTopic = await BacklogFanOut.FindTopicAsync(admin, group.Description.Group, topics) };
        }

        if (
            group.Description.IsQueue
            && group.Status.Partitions.Any(one => one.Condition == Condition.Waiting || one.Sample.WaitingCount > 0)
        )
        {
            var offsets = (await admin.Commits.OfAsync([group.Description]))[0].Values;
            group = group with
            {
                Obstacle = offsets.Select(offset => offset.Queue?.WaitReason?.Text).FirstOrDefault(text => text is not null),
            };
        }

        switch (group.Status)
        {
            case { Condition: Condition.OpenTransaction, Partitions: [var worst, ..] }:
                var open = await admin.OpenTransactions.FindAsync([worst.Sample.Id]).IfAllowedAsync();
                return group with { Transaction = open?.MinBy(transaction => transaction.StartOffset) };
            case { Condition: Condition.Skewed, Partitions: [var worst, ..] }:
                var unread = new Dictionary<TopicPartition, long> { [worst.Sample.Id] = worst.Sample.Lag.Records ?? 0 };
                var keys = await HeavyKeys.FindAsync(admin, unread, cancellation).IfAllowedAsync();
                return group with { HeaviestKey = keys?.FirstOrDefault() };
            case { Condition: Condition.Stuck } when group.Declared is { } queue:
                return group with
                {
                    Figures = (await new ManagementClient(admin.Cluster).FindQueueAsync(queue.Vhost, queue.Name))?.Figures,
                };
            case { Condition: Condition.Rebalancing, JoinCount: 0 } when group.Description.Awaited.Any():
                var awaited = Excerpt.OfNames([.. group.Description.Awaited.Select(member => $"{member}")]);
                return group with { Status = group.Status with { Culprit = awaited } };
            default:
                return group;
        }
    }
}

/// <summary>A group with its status, and any transaction or key that causes its problem. Immutable.</summary>
/// <param name="Notes">The coordinator's additional information about the group; null on Apache Kafka.</param>
public sealed record DiagnosedGroup(GroupDescription Description, GroupNotes? Notes, GroupStatus Status)
{
    public OpenTransaction? Transaction { get; init; }

    public HeavyKey? HeaviestKey { get; init; }

    /// <summary>The AMQP queue that the group belongs to; null for other groups.</summary>
    public AmqpQueueStorage? Declared { get; init; }

    /// <summary>The figures of the AMQP queue while it is stuck. They distinguish a requeue loop from a hung consumer.</summary>
    public QueueFigures? Figures { get; init; }

    /// <summary>A clause that explains why the queue's dead letters are blocked; null if they are not.</summary>
    public string? Obstacle { get; init; }

    /// <summary>The topic whose fan-out pauses the group; null without one.</summary>
    public string? FannedOutTopic { get; init; }

    public IEnumerable<PartitionLag> Lags => Status.Sample.Partitions.Select(partition => partition.Lag);
}
