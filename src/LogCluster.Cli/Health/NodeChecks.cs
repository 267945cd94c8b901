using LogCluster.Cli.Client;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Health;

/// <summary>Checks of controllers, brokers and their disks.</summary>
internal static class NodeChecks
{
    /// <summary>
    /// Controllers fetch the metadata log at least twice a second. One that has missed three fetches does not count as responding.
    /// </summary>
    private const double ResponseSecondsMax = 1.5;

    /// <summary>After this time the silence is a problem, also on a busy machine.</summary>
    public const double SilenceSecondsMax = 3;

    public static async Task<(string Summary, List<string> Problems)> ControllersAsync(Cluster cluster)
    {
        if (await cluster.TryDescribeQuorumAsync() is { } quorum)
            return (Describe(quorum), Silent(quorum));
        if (!cluster.Gaps.HasNoController)
            return ("this cluster does not describe its controllers", []);
        var controllers = await cluster.ProbeControllersAsync();
        var missing = controllers.Where(controller => !controller.Responds).ToList();
        var found = controllers.Count == 0 ? "" : $": {controllers.Count - missing.Count} of {controllers.Count} respond";
        List<string> problems =
        [
            $"no controller leads{found}",
            .. missing.Select(controller => $"controller {controller} does not respond"),
        ];
        if (missing.Count * 2 >= controllers.Count)
            problems.Add("start the missing controllers; if their data is lost for good, the last resort is logcluster recover-quorum");
        return ("", problems);
    }

    private static string Describe(QuorumInfo quorum)
    {
        var late = LaterThan(quorum, ResponseSecondsMax);
        var count = quorum.Partition.CurrentVoters.Count;
        return string.Join(
            "; ",
            [
                $"{count - late.Count} of {count} respond, "
                    + $"controller {quorum.Partition.LeaderId} leads in epoch {quorum.Partition.LeaderEpoch}",
                .. late,
            ]
        );
    }

    private static List<string> Silent(QuorumInfo quorum) => LaterThan(quorum, SilenceSecondsMax);

    private static List<string> LaterThan(QuorumInfo quorum, double seconds) =>
        [
            .. quorum
                .Partition.CurrentVoters.Select(voter => (Id: voter.ReplicaId, Silence: quorum.SecondsSinceFetch(voter.ReplicaId)))
                .Where(voter => voter.Id != quorum.Partition.LeaderId && !(voter.Silence <= seconds))
                .OrderBy(voter => voter.Id)
                .Select(voter =>
                    voter.Silence is { } silence
                        ? $"controller {voter.Id} last fetched from the leader {Shown.Duration(silence)} ago"
                        : $"controller {voter.Id} has not fetched from the leader"
                ),
        ];

    public static async Task<(string Summary, List<string> Problems)> BrokersAsync(Cluster cluster)
    {
        var brokers = await cluster.DescribeBrokersAsync();
        var known = brokers.Select(broker => broker.Info.Id.Value).ToHashSet();
        var missing = (await cluster.DescribeAsync(null))
            .Topics.Values.SelectMany(topic => topic.Partitions)
            .SelectMany(partition => partition.Replicas)
            .Where(id => !known.Contains(id))
            .Distinct()
            .Order();
        return (
            $"{brokers.Count} in service",
            [
                .. brokers
                    .Where(broker => broker.IsFenced || !broker.Responds)
                    .Select(broker =>
                        cluster.Gaps.WrongAddress is { } wrong && wrong.Broker == broker.Info.Id.Value
                            ? wrong.Sentence.TrimEnd('.')
                            : $"broker {broker.Info.Id} ({broker.Info.Address}) "
                                + $"{(broker.Responds ? "is fenced" : broker.IsFenced ? "is fenced and does not respond" : "does not respond")}"
                    ),
                .. missing.Select(id => $"broker {id} has replicas, but is not in the cluster"),
            ]
        );
    }

    public static async Task<(string Summary, List<string> Problems)> DisksAsync(Cluster cluster, double percentMax)
    {
        var directories = await cluster.DescribeLogDirectoriesAsync();
        var problems = new List<string>();
        foreach (var directory in directories)
        {
            if (directory.HasFailed)
                problems.Add($"{directory.Path} of broker {directory.Broker} has failed ({directory.Error.Name()})");
            else if (directory.UsedPercent > percentMax)
                problems.Add(
                    $"{directory.Path} of broker {directory.Broker} is {directory.UsedPercent:0} % full, "
                        + $"{Shown.Size(directory.FreeBytes ?? 0)} are free"
                );
            problems.AddRange(
                directory
                    .Logs.Where(log => log.Damage is not null)
                    .Select(log =>
                        $"{log.Partition} is damaged at offset {log.Damage!.Value.Offset} on broker {directory.Broker}, "
                        + $"in {log.Damage.Value.File}"
                    )
            );
        }

        var fullest = directories.Max(directory => directory.UsedPercent);
        return ($"{directories.Count} log directories{(fullest is null ? "" : $", the fullest disk is {fullest:0} % full")}", problems);
    }
}
