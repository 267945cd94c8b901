using LogCluster.Admin.Outages;

namespace LogCluster.Wording;

/// <summary>Describes rehearsed outages, for <c>logctl rehearse</c> and the console.</summary>
public static class OutageText
{
    /// <summary>Returns one line for the quorum, each affected topic, coordinator, group and queue, and each surviving broker.</summary>
    public static List<OutageLine> LinesOf(OutageEffects effects) =>
        [
            new("quorum", "controllers", !effects.Report.KeepsQuorum, QuorumOf(effects.Report)),
            .. from partition in effects.Report.Partitions
            group partition.Id.Partition by (partition.Id.Topic, partition.Impact) into same
            orderby same.Key.Impact descending
            select LineOf(same.Key.Topic, same.Key.Impact, [.. same]),
            .. effects.Dependents.Select(one => new OutageLine(
                one.Kind == DependentKind.Group ? "group" : "queue",
                one.Name,
                true,
                Of(one)
            )),
            .. effects.Survivors.Select(one => new OutageLine("broker", $"{one.Broker}", IsProblem: false, Of(one))),
        ];

    public static string QuorumOf(OutageReport report) =>
        report.VoterCount == 0
            ? "unknown"
            : $"{report.VotersLeft} of {report.VoterCount} remain{(report.KeepsQuorum ? "" : ": no majority")}";

    /// <summary>Returns the sentences about what a rehearsal does not count.</summary>
    public static IEnumerable<string> NotesOf(Rehearsal rehearsal, bool includesRacks)
    {
        if (rehearsal.State.Brokers.Where(broker => !broker.IsInService).Select(broker => broker.Id).ToList() is [_, ..] down)
            yield return $"The rehearsal assumes that these brokers stay out of service: {string.Join(", ", down)}.";
        if (rehearsal.StoppedCount > 0)
            yield return $"Already stopped, and listed only if it gets worse: {Plural.Of(rehearsal.StoppedCount, "partition")}.";
        if (includesRacks && rehearsal.DedicatedControllers.ToList() is [_, ..] controllers)
            yield return $"The racks of the controllers {string.Join(", ", controllers)} are unknown. To include one, stop it by its id.";
    }

    private static OutageLine LineOf(string topic, OutageImpact impact, List<int> partitions)
    {
        var details =
            $"{Of(impact)}: {Plural.Of(partitions.Count, "partition")} ({Excerpt.OfNames(partitions.ConvertAll(index => $"{index}"))})";
        return OutageEffects.CoordinatorOf(topic) is { } coordinator
            ? new("coordinator", coordinator, IsProblem: true, $"{details} of {topic}") { Partitions = partitions }
            : new("topic", topic, IsProblem: true, details) { Partitions = partitions };
    }

    private static string Of(OutageImpact impact) =>
        impact switch
        {
            OutageImpact.NoWrites => "no writes with acks=all",
            OutageImpact.Offline => "no reads or writes",
            _ => "data loss",
        };

    private static string Of(Dependent dependent) =>
        (dependent.Impact, dependent.LosesCoordinator) switch
        {
            (OutageImpact.None, _) => "may be unable to store its progress",
            (var impact, false) => $"{Of(impact)} in some of its partitions",
            var (impact, _) => $"{Of(impact)} in some of its partitions; may be unable to store its progress",
        };

    private static string Of(SurvivorLoad load) =>
        $"would lead {Plural.Of(load.After.PartitionCount, "partition")} with {Units.Size(load.After.BytesPerSecond)}/s; "
        + $"currently {load.Before.PartitionCount} with {Units.Size(load.Before.BytesPerSecond)}/s (15-minute average)";
}

/// <summary>The effect of an outage on one resource.</summary>
/// <param name="Kind">quorum, topic, coordinator, group, queue or broker.</param>
public sealed record OutageLine(string Kind, string Name, bool IsProblem, string Effect)
{
    /// <summary>The affected partitions of a topic or coordinator.</summary>
    public IReadOnlyList<int> Partitions { get; init; } = [];
}
