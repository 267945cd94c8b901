using System.Globalization;
using LogCluster.Cli.Client;

namespace LogCluster.Cli.Health;

/// <summary>
/// Checks of leaders and replicas. A broker that does not respond counts as gone, although the controller may not know yet.
/// </summary>
internal static class PartitionChecks
{
    private const string MinInSyncKey = "min.insync.replicas";

    /// <summary>The effect on clients; the other checks name the causes.</summary>
    public static async Task<(string Summary, List<string> Problems)> ClientsAsync(Cluster cluster)
    {
        var (places, _) = await PlacesAsync(cluster);
        // Clients cannot use a wrong advertised address either.
        var unreachable = await cluster.FindSilentAsync();
        var unreadable = places.Where(place => place.Info.IsOfflineWithout(unreachable)).ToList();
        // Only a controller can remove a silent replica from an ISR, and until then no record with acks=all is committed.
        var isStuck = unreachable.Count > 0 && !await cluster.HasControllerAsync();
        var stuck = places.Where(place => isStuck && place.Info.InSync.Any(unreachable.Contains));
        var unwritable = unreadable.Union(stuck).Union(await BelowMinimumAsync(cluster, places, unreachable)).Count();
        // Before there are partitions, all that clients need are the brokers.
        if (places.Count == 0 && unreachable.Count > 0)
            return (
                "",
                [
                    $"Clients cannot reach {unreachable.Count} of {(await cluster.DescribeAsync([])).Brokers.Count} brokers at the "
                        + "advertised address",
                ]
            );
        var alsoUnread =
            unreadable.Count == 0 ? ""
            : unreadable.Count == unwritable ? ", nor read them"
            : $", nor read {unreadable.Count} of them";
        return (
            "Clients can read and write",
            unwritable == 0 ? [] : [$"Clients cannot write to {unwritable} of {places.Count} partitions{alsoUnread}"]
        );
    }

    public static async Task<(string Summary, List<string> Problems)> LeadersAsync(Cluster cluster)
    {
        var (places, silent) = await PlacesAsync(cluster);
        var offline = places.Where(place => place.Info.IsOfflineWithout(silent)).ToList();
        var problems = Problem(offline, "without a leader");
        if (offline.Exists(place => place.Info.InSync.Count == 0))
            problems.AddRange(await InDoubtAsync(cluster, silent));
        return (places.Count == 0 ? "no partitions yet" : $"{places.Count} partitions have one", problems);
    }

    /// <summary>One problem if coordinators of this kind have no leader: no broker lists what they hold.</summary>
    public static async Task<List<string>> UncheckedAsync(Cluster cluster, CoordinatorKind kind)
    {
        var (places, silent) = await PlacesAsync(cluster);
        var all = places.FindAll(place => place.Id.Topic == kind.Topic);
        var offline = all.Count(place => place.Info.IsOfflineWithout(silent));
        var which = offline == all.Count ? "" : $"some {kind.Noun}s ";
        return offline == 0 ? [] : [$"{which}could not be checked: no leader for {offline} of {all.Count} partitions of {kind.Topic}"];
    }

    /// <summary>Names the absent brokers that partitions in doubt wait for, and the way to go on without them.</summary>
    private static async Task<List<string>> InDoubtAsync(Cluster cluster, IReadOnlySet<int> silent)
    {
        // The metadata omits brokers that the controller has fenced.
        var present = (await cluster.DescribeAsync([])).Brokers.Keys.Except(silent).ToHashSet();
        var waiting = (await cluster.DescribeTopicsAsync(null))
            .SelectMany(topic => topic.Partitions)
            .Where(partition => partition.IsInDoubt && !present.IsSupersetOf(partition.Replicas))
            .ToList();
        if (waiting.Count == 0)
            return [];
        var absent = waiting.SelectMany(partition => partition.Replicas).Except(present).Order().ToList();
        var brokers = $"broker{(absent.Count == 1 ? "" : "s")} {string.Join(", ", absent)}";
        return
        [
            $"{waiting.Count} of them wait{(waiting.Count == 1 ? "s" : "")} for {brokers}: "
                + "after recover-quorum or a restore, any replica may have the most records",
            $"to go on without {brokers}, and lose the records that no other broker has: "
                + "logctl partitions elect-leader --all --unclean --execute",
        ];
    }

    public static async Task<(string Summary, List<string> Problems)> ReplicasAsync(Cluster cluster)
    {
        var (places, silent) = await PlacesAsync(cluster);
        var lagging = places.Where(place => place.Info.InSyncWithout(silent) < place.Info.Replicas.Count).ToList();
        var tooFew = await BelowMinimumAsync(cluster, lagging, silent);
        return (
            "all are in sync",
            [.. Problem(tooFew, $"below {MinInSyncKey}, so acks=all fails"), .. Problem(lagging, "under-replicated")]
        );
    }

    private static async Task<List<PartitionPlace>> BelowMinimumAsync(
        Cluster cluster,
        List<PartitionPlace> places,
        IReadOnlySet<int> silent
    )
    {
        var lagging = places.Where(place => place.Info.InSyncWithout(silent) < place.Info.Replicas.Count).ToList();
        var minima = await MinInSyncAsync(cluster, [.. lagging.Select(place => place.Id.Topic).Distinct(StringComparer.Ordinal)]);
        return [.. lagging.Where(place => place.Info.InSyncWithout(silent) < minima.GetValueOrDefault(place.Id.Topic, 1))];
    }

    private static async Task<(List<PartitionPlace> Places, IReadOnlySet<int> Silent)> PlacesAsync(Cluster cluster)
    {
        var metadata = await cluster.DescribeAsync(null);
        var silent = (await cluster.FindSilentAsync()).ToHashSet();
        if (cluster.Gaps.WrongAddress is { } wrong)
            silent.Remove(wrong.Broker);
        return ([.. metadata.Topics.Values.OrderBy(topic => topic.IsInternal).SelectMany(topic => topic.Places)], silent);
    }

    private static List<string> Problem(List<PartitionPlace> places, string what)
    {
        return places.Count == 0
            ? []
            :
            [
                $"{places.Count} partition{(places.Count == 1 ? "" : "s")} {what}: "
                    + $"{Excerpt.OfNames(places.ConvertAll(place => $"{place.Id}"))}",
            ];
    }

    /// <summary>The value of <c>min.insync.replicas</c> for each topic.</summary>
    public static async Task<SortedDictionary<string, int>> MinInSyncAsync(Cluster cluster, IEnumerable<string> topics)
    {
        var minima = new SortedDictionary<string, int>(StringComparer.Ordinal);
        foreach (var (topic, _, value) in await ConfigClient.ReadTopicsAsync(cluster, topics, MinInSyncKey))
            minima[topic] = int.Parse(value, CultureInfo.InvariantCulture);
        return minima;
    }
}
