using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Protocol;

/// <summary>Converts a <see cref="GroupVerdict"/> to its form on the wire, and back.</summary>
public static class VerdictNotes
{
    public static GroupNotes.Judgement ToNote(this GroupVerdict verdict) =>
        new()
        {
            Condition = $"{verdict.Condition}",
            Culprit = verdict.Culprit,
            JoinCount = verdict.JoinCount,
            SinceMs = verdict.SinceMs,
            Partitions = [.. verdict.Partitions.Select(NoteOf)],
        };

    /// <param name="group">The name and the members, which the note does not repeat.</param>
    public static GroupVerdict ToVerdict(this GroupNotes.Judgement note, GroupSample group)
    {
        var partitions = note.Partitions.ConvertAll(VerdictOf);
        var samples = partitions.Select(partition => partition.Sample).OrderBy(sample => sample.Id);
        return new(group with { Partitions = [.. samples] }, ConditionOf(note.Condition), partitions)
        {
            Culprit = note.Culprit,
            JoinCount = note.JoinCount,
            SinceMs = note.SinceMs,
        };
    }

    private static GroupNotes.Evidence NoteOf(PartitionVerdict verdict) =>
        new()
        {
            Topic = verdict.Sample.Id.Topic,
            Partition = verdict.Sample.Id.Partition,
            Condition = $"{verdict.Condition}",
            MemberId = verdict.Member?.Id,
            Client = verdict.Member?.Client ?? "",
            Committed = verdict.Sample.Lag.Committed ?? -1,
            LogStartOffset = verdict.Sample.LogStartOffset,
            LastStableOffset = verdict.Sample.LastStableOffset,
            EndOffset = verdict.Sample.EndOffset,
            Records = verdict.Sample.Lag.Records ?? -1,
            LagSeconds = verdict.Sample.Lag.LagSeconds ?? -1,
            WaitingCount = verdict.Sample.WaitingCount ?? -1,
            LostCount = verdict.LostCount,
            StillSinceMs = verdict.StillSinceMs ?? -1,
            ReadPerSecond = verdict.ReadPerSecond ?? -1,
            WrittenPerSecond = verdict.WrittenPerSecond ?? -1,
        };

    private static PartitionVerdict VerdictOf(GroupNotes.Evidence note)
    {
        var whole = PartitionLag.Of(
            new(note.Topic, note.Partition),
            Known(note.Committed),
            Known(note.LogStartOffset),
            Known(note.EndOffset)
        );
        var lag = whole.Without(whole.Records - note.Records ?? 0) with { LagSeconds = Known(note.LagSeconds) };
        var sample = new PartitionSample(lag, note.LogStartOffset, note.LastStableOffset) { WaitingCount = Known(note.WaitingCount) };
        return new(sample, ConditionOf(note.Condition), note.MemberId is null ? null : new(note.MemberId, note.Client, [sample.Id]))
        {
            LostCount = note.LostCount,
            StillSinceMs = Known(note.StillSinceMs),
            ReadPerSecond = Known(note.ReadPerSecond),
            WrittenPerSecond = Known(note.WrittenPerSecond),
        };
    }

    private static Condition ConditionOf(string name) => Enum.TryParse<Condition>(name, out var known) ? known : Condition.Unknown;

    private static long? Known(long value) => value < 0 ? null : value;

    private static double? Known(double value) => value < 0 ? null : value;
}
