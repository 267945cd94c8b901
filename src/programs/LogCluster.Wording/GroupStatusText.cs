using System.Text;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Search;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Wording;

/// <summary>The status of a group in one sentence, and the command to try next, if there is one.</summary>
public sealed record GroupStatusText(string Sentence, string? Next)
{
    public static GroupStatusText Of(DiagnosedGroup diagnosed)
    {
        if (diagnosed.Description.IsQueue && QueueText.Find(diagnosed) is { } ofQueue)
            return ofQueue;
        var status = diagnosed.Status;
        var group = status.Sample;
        var name = group.Group;
        var unread = Records(PartitionLag.TotalOf(diagnosed.Lags));
        var members = $"groups describe {SafeText.Arguments(name, "--members")}";
        var since = Units.Duration((group.AtMs - status.SinceMs) / 1000.0);
        var (rest, next) = status.Condition switch
        {
            Condition.Held when diagnosed.Description.IsBroadcasting => ("is paused", $"groups resume {SafeText.Arguments(name)}"),
            _ when diagnosed.Description.IsBroadcasting => ("is broadcasting, so only its members know their offsets and lag", null),
            Condition.Stopped => ($"has no members, and {unread} unread", null),
            Condition.Healthy => ("is healthy", null),
            Condition.IdleMembers => (
                $"has more members than it can use: {group.Members.Count(member => member.Partitions.Count == 0)} of "
                    + $"{group.Members.Count} have no partition",
                members
            ),
            Condition.Held when diagnosed.FannedOutTopic is { } topic => (
                $"is paused for a fan-out of {topic}, with {unread} unread",
                $"backlog fan-out {SafeText.Arguments([name, topic])}"
            ),
            Condition.Held => ($"is paused, with {unread} unread", $"groups resume {SafeText.Arguments(name)}"),
            Condition.NoMembers => ($"has no members while its lag grows, now to {unread}", $"offsets history {SafeText.Arguments(name)}"),
            Condition.Rebalancing when status.JoinCount > 0 => (
                $"rebalances in a loop: client {status.Culprit} has joined {status.JoinCount} times or more in {since}",
                $"groups describe {SafeText.Arguments(name, "--members --watch")}"
            ),
            Condition.Rebalancing => (
                $"has been rebalancing for {since}{(status.Culprit is "" ? "" : $", and waits for {status.Culprit}")}",
                members
            ),
            _ => OfPartitions(diagnosed, [.. status.Partitions.Where(partition => partition.Condition == status.Condition)], name),
        };
        return new($"{QueueText.TitleOf(diagnosed)} {rest}.", next is null ? null : $"logctl {next}");
    }

    public override string ToString() => Next is null ? Sentence : $"{Sentence} Next: {Next}";

    private static (string Predicate, string? Next) OfPartitions(DiagnosedGroup diagnosed, List<PartitionStatus> all, string name)
    {
        var (status, worst, lag) = (diagnosed.Status, all[0], all[0].Sample.Lag);
        var (topic, place) = (lag.Partition.Topic, $"{lag.Partition}{(all.Count > 1 ? $" (and {all.Count - 1} more)" : "")}");
        var (selected, unread) = (
            SafeText.Option("--topic", $"{topic}:{lag.Partition.Partition}"),
            Records(all.Sum(one => one.Sample.Lag.Records))
        );
        var since = worst.StillSinceMs is { } stillMs
            ? $"since {TimeText.ToIso(stillMs)} ({Units.Duration((status.Sample.AtMs - stillMs) / 1000.0)})"
            : "";
        var rates =
            $"it reads {all.Sum(one => one.ReadPerSecond):0.#} records/s while {all.Sum(one => one.WrittenPerSecond):0.#} arrive, "
            + $"and is {unread} behind";
        var (secondsLeft, watch) = (all.Max(one => one.SecondsLeft) ?? 0, $"offsets lag {SafeText.Arguments(name, "--total --watch")}");
        var canGrow = worst.Sample.WaitingCount is not null || status.Sample.Members.Count < status.Partitions.Count;
        return status.Condition switch
        {
            Condition.Waiting => ($"is intentionally delaying {unread} in {place}", null),
            Condition.Behind => ($"is {unread} behind in {place}, and it is too early to say why", watch),
            Condition.CatchingUp => (
                $"is catching up until {TimeText.ToIso(status.Sample.AtMs + (long)(secondsLeft * 1000))} "
                    + $"({Units.Duration(secondsLeft)}): {rates}",
                watch
            ),
            Condition.OpenTransaction => (
                $"is blocked in {place} by the open transaction of {diagnosed.Transaction?.TransactionalId ?? "a producer"} {since}",
                diagnosed.Transaction?.TransactionalId is { } id ? $"txn describe {SafeText.Arguments(id)}" : "txn list"
            ),
            Condition.TooSlow when canGrow => ($"is too slow, and could use more members: {rates}", watch),
            Condition.TooSlow => (
                $"is too slow: {rates}",
                $"backlog fan-out {SafeText.Arguments([name, topic], $"--partitions {status.Partitions.Count * 10}")}"
            ),
            Condition.Skewed => (
                $"is skewed onto {place}{OfKey(diagnosed.HeaviestKey)}: {rates}",
                $"topics analyze {SafeText.Arguments(topic, "--by key")}"
            ),
            Condition.Stuck => (
                $"is stuck at offset {lag.FirstUnreadOffset} of {place} "
                    + $"{since}{(worst.Member is { } member ? $", in member {member.Id} ({member.Client})" : "")}",
                $"offsets peek {SafeText.Arguments(name, selected)}"
            ),
            Condition.WaitsForBucket => (
                $"is blocked by tiered storage {since}: the broker cannot read offset {lag.FirstUnreadOffset} of {place} from the "
                    + "object store",
                "health"
            ),
            Condition.Crashing => (
                $"crashes at offset {lag.FirstUnreadOffset} of {place}, or soon after it: "
                    + $"{(status.JoinCount > 0 ? status.Culprit : "a client")} keeps joining, without progress {since}",
                $"offsets peek {SafeText.Arguments(name, selected)}"
            ),
            Condition.Expiring => (
                $"is about to lose records in {place}: retention is close to offset {lag.FirstUnreadOffset}",
                $"config alter topic/{topic} --set retention.ms=-1 --set retention.bytes=-1"
            ),
            Condition.BeyondEnd => (
                $"has committed offset {lag.Committed} in {place}, beyond its end at {lag.EndOffset}",
                $"offsets reset {SafeText.Arguments(name, $"{selected} --to latest")}"
            ),
            Condition.LostRecords
                when all.Select(one => one.Sample.Lag).Where(one => one.Skipped is not null).ToList() is [var first, ..] jumped => (
                $"has skipped up to {Records(jumped.Sum(one => one.Skipped!.Count))} that the log still contains in {first.Partition}"
                    + $"{(jumped.Count > 1 ? $" (and {jumped.Count - 1} more)" : "")}: its position was deleted, and it jumped to the end",
                $"offsets reset {SafeText.Arguments(name, OptionsToRepeat(first))}"
            ),
            Condition.LostRecords => (
                $"has lost up to {Records(all.Sum(one => one.LostCount))} in {place}, which were deleted before the group read them",
                lag.Position < worst.Sample.LogStartOffset
                    ? $"offsets reset {SafeText.Arguments(name, $"{selected} --to earliest")}"
                    : $"offsets history {SafeText.Arguments(name)}"
            ),
            _ when diagnosed.Description.IsQueue && lag.EndOffset is not null => (
                $"has an unknown status: its state for {place} is offline",
                "health"
            ),
            _ => ($"has an unknown status: no leader of {place} responds", "health"),
        };
    }

    private static string OptionsToRepeat(PartitionLag lag) =>
        $"{SafeText.Option("--topic", $"{lag.Partition.Topic}:{lag.Partition.Partition}")} --to {lag.Skipped!.FromOffset}";

    private static string OfKey(HeavyKey? key) =>
        key is { Share: >= 0.1 }
            ? $", where the key {Excerpt.Of(Encoding.UTF8.GetString(key.Key))} has {key.Share * 100:0} % of the records"
            : "";

    private static string Records(long? count) => Plural.Of(count, "record");
}
