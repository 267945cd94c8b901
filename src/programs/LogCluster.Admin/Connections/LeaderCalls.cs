namespace LogCluster.Admin.Connections;

/// <summary>Sends requests to the leaders of partitions, and retries where a leader has moved, until all partitions are done.</summary>
public sealed class LeaderCalls(Cluster cluster)
{
    /// <summary>
    /// Runs <paramref name="call"/> once for each leader, concurrently. It returns the partitions to retry with their errors, and the next
    /// attempt looks up their leaders again. Throws <see cref="AdminException"/> for an unknown topic, or after the cluster's timeout.
    /// </summary>
    public async Task ForEachAsync(
        IReadOnlyCollection<TopicPartition> partitions,
        Func<BrokerConnection, IReadOnlyList<TopicPartition>, Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>>> call
    )
    {
        var left = await TryForEachAsync(partitions, call, cluster.Timeout);
        if (left.Count == 0)
            return;
        if (HasWrongAddress(left))
            throw new AdminException(cluster.Gaps.WrongAddress!.Sentence);
        if (cluster.Gaps.HasNoController)
            throw NoLeaderEver(left[0].Partition);
        throw new AdminException($"{left[0].Partition}: {left[0].Error.Describe()}.");
    }

    /// <summary>
    /// Calls the partition leaders with retries, and returns the partitions that still fail after <paramref name="timeout"/>.
    /// </summary>
    public async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> TryForEachAsync(
        IReadOnlyCollection<TopicPartition> partitions,
        Func<BrokerConnection, IReadOnlyList<TopicPartition>, Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>>> call,
        TimeSpan timeout
    )
    {
        var left = partitions;
        var delay = new RetryDelay(cluster.Time, timeout);
        var isElectionPossible = false;
        List<(TopicPartition Partition, ErrorCode Error)> awaited = [];
        using var notice = cluster.Waits.Begin(() =>
            awaited is [var (partition, error), ..]
                ? $"the leader of {partition}{(awaited.Count > 1 ? $" and {awaited.Count - 1} more" : "")}: {error.Describe()}"
                : null
        );
        while (left.Count > 0)
        {
            string[] topics = [.. left.Select(partition => partition.Topic).Distinct(StringComparer.Ordinal)];
            var metadata = ReferenceEquals(left, partitions)
                ? await cluster.DescribeCachedAsync(topics)
                : await cluster.DescribeAsync(topics);
            var byLeader = left.GroupBy(partition => LeaderOf(metadata, partition)).OrderBy(group => group.Key).ToList();
            var retries = new List<(TopicPartition Partition, ErrorCode Error)>(
                byLeader
                    .Where(group => group.Key == NodeId.None)
                    .SelectMany(group => group)
                    .Select(partition => (partition, ErrorCode.LeaderNotAvailable))
            );
            var responses = await Task.WhenAll(
                byLeader.Where(group => group.Key != NodeId.None).Select(group => CallAsync(group.Key, [.. group], call))
            );
            retries.AddRange(responses.SelectMany(response => response));
            if (retries.Count == 0)
                break;
            // Without a controller no other leader will come.
            if (!isElectionPossible && retries.Exists(retry => retry.Error is ErrorCode.NetworkException or ErrorCode.LeaderNotAvailable))
                isElectionPossible = await cluster.Quorum.HasControllerAsync();
            awaited = retries;
            if (cluster.Gaps.HasNoController || HasWrongAddress(retries) || delay.IsOver)
                return retries;
            await delay.WaitAsync();
            left = [.. retries.Select(entry => entry.Partition)];
        }

        return [];
    }

    /// <summary>Returns whether a wrong advertised address makes a leader unreachable, so that retries cannot help.</summary>
    private bool HasWrongAddress(IReadOnlyList<(TopicPartition Partition, ErrorCode Error)> failed) =>
        cluster.Gaps.WrongAddress is not null && failed.Any(entry => entry.Error == ErrorCode.NetworkException);

    /// <summary>
    /// Returns the partitions that are worth retrying. Omits those whose leader is unresponsive and cannot be replaced, and records the
    /// gap.
    /// </summary>
    public async Task<List<TopicPartition>> WithoutLostAsync(List<TopicPartition> partitions)
    {
        var metadata = await cluster.DescribeCachedAsync([
            .. partitions.Select(partition => partition.Topic).Distinct(StringComparer.Ordinal),
        ]);
        var leaders = partitions.Select(partition => LeaderOf(metadata, partition).Value).ToHashSet();
        var silent = await cluster.Probes.FindSilentAsync(metadata.Brokers.Values.Where(broker => leaders.Contains(broker.Id.Value)));
        if (silent.Count == 0 || await cluster.Quorum.HasControllerAsync())
            return partitions;
        foreach (var id in silent)
            cluster.Gaps.AddBroker(id);
        return partitions.FindAll(partition =>
            LeaderOf(metadata, partition) is var leader && leader != NodeId.None && !silent.Contains(leader.Value)
        );
    }

    public static AdminException NoLeaderEver(TopicPartition partition) =>
        new($"{partition}: its leader does not respond, and the controllers have no majority to elect another.");

    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> CallAsync(
        NodeId leader,
        IReadOnlyList<TopicPartition> partitions,
        Func<BrokerConnection, IReadOnlyList<TopicPartition>, Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>>> call
    )
    {
        try
        {
            return await call(await cluster.ConnectAsync(leader), partitions);
        }
        catch (IOException)
        {
            // The leader may have failed. The metadata will name the next one.
            return [.. partitions.Select(partition => (partition, ErrorCode.NetworkException))];
        }
    }

    private static NodeId LeaderOf(ClusterMetadata metadata, TopicPartition partition) =>
        (
            metadata.Require(partition.Topic).Find(partition.Partition)
            ?? throw new AdminException($"Topic {partition.Topic} has no partition {partition.Partition}.")
        ).Leader;
}
