using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;

namespace LogCluster.Admin.Health;

/// <summary>
/// Checks partition leaders and replicas. An unresponsive broker is treated as down unless it still contacts the controller.
/// </summary>
internal static class PartitionChecks
{
    /// <summary>The free space below which a LogCluster directory rejects writes.</summary>
    private const long FreeBytesMin = 4 << 20;

    /// <summary>Checks how partition failures affect clients. The other checks report the causes.</summary>
    public static async Task<(Finding? Summary, List<Finding> Problems)> ClientsAsync(AdminClient admin, StandbyReport? standby)
    {
        var places = WithoutBlocked((await PlacesAsync(admin)).Places, standby);
        // Clients cannot use a wrong advertised address either.
        var unreachable = await FindDownAsync(admin.Cluster);
        var unreadable = places.Where(place => place.Info.IsOfflineWithout(unreachable)).ToList();
        // Only a controller can remove a silent replica from an ISR, and until then no record with acks=all is committed.
        var isStuck = unreachable.Count > 0 && !await admin.Cluster.Quorum.HasControllerAsync();
        var stuck = places.Where(place => isStuck && place.Info.InSync.Any(unreachable.Contains));
        var unwritable = unreadable
            .Union(stuck)
            .Union(await OnFullDisksAsync(admin, places))
            .Union(await BelowMinimumAsync(admin, places, unreachable))
            .Count();
        // Before there are partitions, all that clients need are the brokers.
        if (places.Count == 0 && unreachable.Count > 0)
            return (null, [new Finding.BrokersUnreachable(unreachable.Count, (await admin.Cluster.DescribeAsync([])).Brokers.Count)]);

        var isServing = standby is null or { State.Role: StandbyRole.None or StandbyRole.Verifying };
        return (
            isServing ? new Finding.ClientsServed() : new Finding.ClientsNotServed(standby!.State.Role == StandbyRole.Fenced),
            unwritable == 0 ? [] : [new Finding.PartitionsUnusable(unwritable, unreadable.Count, places.Count)]
        );
    }

    public static async Task<(Finding? Summary, List<Finding> Problems)> LeadersAsync(AdminClient admin, StandbyReport? standby)
    {
        var (places, silent) = await PlacesAsync(admin);
        places = WithoutBlocked(places, standby);
        var offline = places.Where(place => place.Info.IsOfflineWithout(silent)).ToList();
        var problems = Problem(offline, ids => new Finding.Leaderless(ids));
        if (offline.Exists(place => place.Info.InSync.Count == 0))
            problems.AddRange(await InDoubtAsync(admin, silent));
        return (new Finding.LeadersElected(places.Count), problems);
    }

    /// <summary>
    /// Reports one problem if coordinator partitions of this kind have no leader, because no broker can then list their contents.
    /// </summary>
    public static async Task<List<Finding>> UncheckedAsync(AdminClient admin, CoordinatorKind kind)
    {
        var (places, silent) = await PlacesAsync(admin);
        var all = places.FindAll(place => place.Id.Topic == kind.Topic);
        var offline = all.Count(place => place.Info.IsOfflineWithout(silent));

        return offline == 0 ? [] : [new Finding.CoordinatorsOffline(kind, offline, all.Count)];
    }

    /// <summary>
    /// Reports the offline brokers that block leader election for partitions without a known complete replica, and how to proceed without
    /// them.
    /// </summary>
    private static async Task<List<Finding>> InDoubtAsync(AdminClient admin, IReadOnlySet<int> silent)
    {
        // The metadata omits brokers that the controller has fenced.
        var present = (await admin.Cluster.DescribeAsync([])).Brokers.Keys.Except(silent).ToHashSet();
        var waiting = (await admin.Topics.DescribeAsync(null, withHidden: true))
            .SelectMany(topic => topic.Partitions)
            .Where(partition => partition.IsInDoubt && !present.IsSupersetOf(partition.Replicas))
            .ToList();
        if (waiting.Count == 0)
            return [];
        var absent = waiting.SelectMany(partition => partition.Replicas).Except(present).Order().ToList();
        // A broker that the cluster still lists may be silent only from here, and an unclean election would lose its records.
        if (absent.Exists(silent.Contains))
            return [new Finding.InDoubt(waiting.Count, absent)];
        return [new Finding.InDoubt(waiting.Count, absent), new Finding.UncleanElectionPossible(absent)];
    }

    public static async Task<(Finding? Summary, List<Finding> Problems)> ReplicasAsync(AdminClient admin)
    {
        var (places, silent) = await PlacesAsync(admin);
        var lagging = places.Where(place => place.Info.InSyncWithout(silent) < place.Info.Replicas.Count).ToList();
        var tooFew = await BelowMinimumAsync(admin, lagging, silent);
        RemoveCopying(lagging, lagging.Count == 0 ? [] : await FindMovesAsync(admin), silent);
        var factor = Math.Min(ProductionChecklist.CopiesMin, (await admin.Cluster.DescribeAsync([])).Brokers.Count);
        var single = places.FindAll(place => place.Info.Replicas.Count == 1 && factor > 1);
        return (
            new Finding.AllInSync(),
            [
                .. Problem(tooFew, ids => new Finding.BelowMinInSync(ids)),
                .. Problem(lagging, ids => new Finding.UnderReplicated(ids)),
                .. Problem(single, ids => new Finding.SingleReplicas(
                    [.. ids.Select(id => id.Topic).Distinct(StringComparer.Ordinal)],
                    factor
                )),
                .. await DerivedTopicChecks.RunAsync(admin, places),
            ]
        );
    }

    /// <summary>Reports the partition reassignments in progress. The summary is null if there are none.</summary>
    public static async Task<(Finding? Summary, List<Finding> Problems)> MovesAsync(AdminClient admin) =>
        (await FindMovesAsync(admin) is [_, ..] moves ? new Finding.Moving([.. moves.Select(move => move.Partition)]) : null, []);

    private static async Task<List<PartitionPlace>> OnFullDisksAsync(AdminClient admin, List<PartitionPlace> places)
    {
        try
        {
            var full = (await admin.Directories.DescribeAsync())
                .Where(directory => directory.FreeBytes is >= 0 and < FreeBytesMin)
                .SelectMany(directory => directory.Logs, (directory, log) => (directory.Broker, log.Partition))
                .ToHashSet();
            return places.FindAll(place => full.Contains((place.Info.Leader, place.Id)));
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            // The check of the disks reports this failure.
            return [];
        }
    }

    private static async Task<List<PartitionPlace>> BelowMinimumAsync(
        AdminClient admin,
        List<PartitionPlace> places,
        IReadOnlySet<int> silent
    )
    {
        var lagging = places.Where(place => place.Info.InSyncWithout(silent) < place.Info.Replicas.Count).ToList();
        var minima = await admin.Configs.MinInSyncAsync([.. lagging.Select(place => place.Id.Topic).Distinct(StringComparer.Ordinal)]);
        var below = lagging.FindAll(place => place.Info.InSyncWithout(silent) < minima.GetValueOrDefault(place.Id.Topic, 1));
        if (below.Count > 0 && await IgnoresNewReplicasAsync(admin))
            RemoveCopying(below, await FindMovesAsync(admin).IfAllowedAsync() ?? [], silent);
        return below;
    }

    /// <summary>Returns whether the replicas that a reassignment adds leave the minimum unchanged. In Kafka they raise it.</summary>
    private static async Task<bool> IgnoresNewReplicasAsync(AdminClient admin) =>
        (await (await admin.Cluster.AnyAsync()).DescribeFeaturesAsync()).FinalizedFeatures.Exists(level =>
            level.Name == SupportedFeatures.Own.Name && level.MaxVersionLevel >= (short)ReleaseLevel.V013
        );

    /// <summary>Removes the partitions in which only the new replicas of a reassignment lag, as they are expected to.</summary>
    private static void RemoveCopying(List<PartitionPlace> places, IReadOnlyList<MoveUnderWay> moves, IReadOnlySet<int> silent)
    {
        var adding = moves.ToDictionary(move => move.Partition, move => move.Adding);
        places.RemoveAll(place =>
            adding.TryGetValue(place.Id, out var added)
            && place.Info.Replicas.Except(added).All(id => place.Info.InSync.Contains(id) && !silent.Contains(id))
        );
    }

    private static async Task<(List<PartitionPlace> Places, IReadOnlySet<int> Silent)> PlacesAsync(AdminClient admin)
    {
        var metadata = await admin.Cluster.DescribeAsync(null, withHidden: true);
        var silent = await FindDownAsync(admin.Cluster);
        if (admin.Cluster.Gaps.WrongAddress is { } wrong)
            silent.Remove(wrong.Broker);
        return ([.. metadata.Topics.Values.OrderBy(topic => topic.IsInternal).SelectMany(topic => topic.Places)], silent);
    }

    /// <summary>Omits the blocked copies of a standby, which the standby check reports with their real cause.</summary>
    private static List<PartitionPlace> WithoutBlocked(List<PartitionPlace> places, StandbyReport? standby) =>
        standby?.Topics.Where(topic => topic.Status == CopyStatus.Blocked).Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal)
            is { Count: > 0 } blocked
            ? places.FindAll(place => !blocked.Contains(place.Id.Topic))
            : places;

    private static async Task<HashSet<int>> FindDownAsync(Cluster cluster) =>
        [.. (await cluster.Probes.FindSilentAsync()).Except(await NodeChecks.FindRunningElsewhereAsync(cluster))];

    /// <summary>Lists the moves in progress, which only an active controller knows.</summary>
    private static async Task<IReadOnlyList<MoveUnderWay>> FindMovesAsync(AdminClient admin) =>
        await admin.Cluster.Quorum.TryDescribeAsync() is null ? [] : await admin.Reassignments.ListAsync();

    private static List<Finding> Problem(List<PartitionPlace> places, Func<List<TopicPartition>, Finding> finding) =>
        places.Count == 0 ? [] : [finding(places.ConvertAll(place => place.Id))];
}
