using LogCluster.Cli.Output;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Cli.Client;

/// <summary>
/// The partition that holds a group or transaction, while it has no leader, or one that cannot commit because an in-sync replica is
/// missing. The replicas that are left still have what the group committed.
/// </summary>
/// <param name="Missing">The brokers that do not respond.</param>
/// <param name="Replicas">The brokers with a replica that respond.</param>
internal sealed record LostCoordinator(TopicPartition Partition, bool HasLeader, IReadOnlyList<int> Missing, IReadOnlyList<int> Replicas)
{
    /// <summary>The reason, as the end of a sentence.</summary>
    public override string ToString() =>
        $"{Partition} {(HasLeader ? "lacks an in-sync replica" : "has no leader")}{(ClusterGaps.Silence(Missing) is { } silence ? $", because {silence}" : "")}";
}

/// <summary>A group has no coordinator, and nothing will change that while the command waits.</summary>
internal sealed class NoCoordinatorException(string message, LostCoordinator? lost) : LogctlException(message)
{
    /// <summary>Null if there is no partition for the group.</summary>
    public LostCoordinator? Lost => lost;
}

/// <summary>Explains why a group has no coordinator, and describes the group from a replica.</summary>
internal static class LostCoordinators
{
    /// <summary>Null while the partition of the group or transaction is in order, and before there is one.</summary>
    public static async Task<LostCoordinator?> FindLostCoordinatorAsync(this Cluster cluster, CoordinatorKind kind, string name)
    {
        var metadata = await cluster.DescribeAsync([kind.Topic]);
        if (!metadata.Topics.TryGetValue(kind.Topic, out var topic))
            return null;
        var partition = topic.Partitions[KeyPartitioner.PartitionOf(name, topic.Partitions.Count)];
        var silent = await cluster.FindSilentAsync(metadata.Brokers.Values.Where(broker => partition.Replicas.Contains(broker.Id.Value)));
        // The metadata omits brokers that the controller has fenced.
        var responding = partition.Replicas.Where(id => metadata.Brokers.ContainsKey(id) && !silent.Contains(id)).ToList();
        var hasLeader = !partition.IsOfflineWithout(silent);
        var missing = (hasLeader ? partition.InSync : partition.Replicas).Except(responding).Order().ToList();
        return hasLeader && missing.Count == 0
            ? null
            : new LostCoordinator(new TopicPartition(topic.Name, partition.Partition), hasLeader, missing, responding);
    }

    /// <summary>
    /// Describes a group for a display. Without a coordinator it returns what a replica knows, which may lack the last commits, and notes
    /// the gap. Fails the command when the group does not exist.
    /// </summary>
    public static async Task<GroupDescription> ShowGroupAsync(this Cluster cluster, string group, CancellationToken cancellation)
    {
        try
        {
            return await cluster.DescribeGroupAsync(group);
        }
        catch (NoCoordinatorException e) when (e.Lost is { Replicas.Count: > 0 })
        {
            var replica = new NodeId(e.Lost.Replicas[0]);
            var offsets = await ReadOffsetsAsync(cluster, replica, e.Lost.Partition, group, cancellation);
            if (offsets.Count == 0)
                throw;
            cluster.Gaps.AddSentence($"{e.Message} The committed offsets are those that broker {replica} has copied.");
            return new GroupDescription(group, "NoCoordinator", "", "", []) { CopiedOffsets = offsets };
        }
    }

    /// <summary>The committed offsets of a group that <see cref="ShowGroupAsync"/> has described.</summary>
    public static async Task<SortedDictionary<TopicPartition, GroupOffset>> OffsetsOfAsync(this Cluster cluster, GroupDescription group) =>
        group.CopiedOffsets ?? await cluster.FetchOffsetsAsync(group.Group);

    private static async Task<SortedDictionary<TopicPartition, GroupOffset>> ReadOffsetsAsync(
        Cluster cluster,
        NodeId replica,
        TopicPartition partition,
        string group,
        CancellationToken cancellation
    )
    {
        var offsets = new SortedDictionary<TopicPartition, GroupOffset>();
        var fetcher = new RecordFetcher(cluster, new FetchSettings { Replica = replica, MaxWaitMs = 0 });
        fetcher.Positions[partition] = 0;
        await foreach (var record in fetcher.ReadAsync(cancellation))
        {
            var read = record.Key is null ? null : GroupRecordFrame.ReadKey(record.Key, out _);
            if (read is not OffsetCommitKey key || key.Group != group)
                continue;
            var committed = new TopicPartition(key.Topic, key.Partition);
            if (
                record.Value is not null
                && GroupRecordFrame.ReadValue(read.RecordType, record.Value, out _, out _) is OffsetCommitValue value
            )
                offsets[committed] = new GroupOffset(value.Offset, value.LeaderEpoch, value.Metadata);
            else
                offsets.Remove(committed);
        }

        return offsets;
    }
}
