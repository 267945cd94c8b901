namespace LogCluster.Admin.Connections;

/// <summary>
/// Lists the groups or the transactions of all coordinators. While a coordinator moves, its former leader may have resigned before its
/// successor knows of the election. The listing is therefore repeated until the responses cover each partition of the internal topic.
/// </summary>
internal sealed class CoordinatorListing(Cluster cluster, CoordinatorKind kind)
{
    /// <summary>How long a listing waits for a coordinator move, which takes one metadata update.</summary>
    private static readonly TimeSpan MoveTimeMax = TimeSpan.FromSeconds(3);

    /// <summary>Whether partitions without a leader count as gaps of the result.</summary>
    public bool NotesLeaderless { get; init; } = true;

    /// <summary>Returns the items of all responding brokers, and notes the gaps. A moving item may appear twice.</summary>
    public async Task<List<T>> ListAsync<T>(Func<BrokerConnection, NodeId, Task<BrokerListing<T>>> list)
    {
        var delay = new RetryDelay(cluster.Time, MoveTimeMax);
        while (true)
        {
            // Naming the internal topic would add a denial to the audit log for each user who may not see it.
            var metadata = await cluster.DescribeAsync(null);
            var silent = await cluster.Probes.FindSilentAsync();
            var listings = await Task.WhenAll(
                from broker in metadata.Brokers.Values
                where !silent.Contains(broker.Id.Value)
                select ListOnAsync(broker.Id)
            );
            var places = metadata.Topics.GetValueOrDefault(kind.Topic)?.Places.ToList() ?? [];
            var down = places.FindAll(place => place.Info.Leader == NodeId.None || silent.Contains(place.Info.Leader.Value));
            var unlisted = FindUnlisted(places.Count, listings).Except(down.Select(place => place.Id.Partition)).ToList();
            if (unlisted.Count > 0 && !delay.IsOver)
            {
                await delay.WaitAsync();
                continue;
            }

            var leaderless = down.Where(place => NotesLeaderless && place.Info.Leader == NodeId.None).Select(place => place.Id.Partition);
            var gap = kind == CoordinatorKind.Group ? OfflineKind.Groups : OfflineKind.Transactions;
            foreach (var partition in unlisted.Concat(leaderless))
                cluster.Gaps.AddOffline(new(gap, $"{new TopicPartition(kind.Topic, partition)}"));
            return [.. listings.SelectMany(listing => listing.Items)];
        }

        async Task<BrokerListing<T>> ListOnAsync(NodeId broker) => await list(await cluster.ConnectAsync(broker), broker);
    }

    /// <summary>Returns the partitions that no listing covers. A broker that does not report its partitions is trusted.</summary>
    /// <param name="count">The partition count; 0 if the user may not see the topic, and the highest listed partition must do.</param>
    private static IEnumerable<int> FindUnlisted<T>(int count, BrokerListing<T>[] listings)
    {
        if (Array.Exists(listings, listing => listing.Partitions is null))
            return [];
        var listed = listings.SelectMany(listing => listing.Partitions!).ToList();
        return Enumerable.Range(0, Math.Max(count, listed.DefaultIfEmpty(-1).Max() + 1)).Except(listed);
    }
}

/// <summary>The response of one broker.</summary>
/// <param name="Partitions">The partitions of the internal topic that the items come from; null if the broker does not say.</param>
internal sealed record BrokerListing<T>(List<T> Items, List<int>? Partitions);
