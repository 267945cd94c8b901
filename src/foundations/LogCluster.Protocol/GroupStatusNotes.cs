using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Protocol;

/// <summary>Converts a <see cref="GroupStatus"/> to its form on the wire, and back.</summary>
public static class GroupStatusNotes
{
    public static GroupNotes.Judgement ToNote(this GroupStatus status) =>
        new()
        {
            Condition = $"{status.Condition}",
            Culprit = status.Culprit,
            JoinCount = status.JoinCount,
            SinceMs = status.SinceMs,
            Partitions = [.. status.Partitions.Select(NoteOf)],
        };

    /// <summary>Converts a group status from its wire form.</summary>
    /// <param name="group">Supplies the group name and members, which the wire form omits.</param>
    public static GroupStatus ToStatus(this GroupNotes.Judgement note, GroupSample group)
    {
        var partitions = note.Partitions.ConvertAll(StatusOf);
        var samples = partitions.Select(partition => partition.Sample).OrderBy(sample => sample.Id);
        return new(group with { Partitions = [.. samples] }, ConditionOf(note.Condition), partitions)
        {
            Culprit = note.Culprit,
            JoinCount = note.JoinCount,
            SinceMs = note.SinceMs,
        };
    }

    private static GroupNotes.Evidence NoteOf(PartitionStatus status) =>
        new()
        {
            Topic = status.Sample.Id.Topic,
            Partition = status.Sample.Id.Partition,
            Condition = $"{status.Condition}",
            MemberId = status.Member?.Id,
            Client = status.Member?.Client ?? "",
            Committed = status.Sample.Lag.Committed ?? -1,
            LogStartOffset = status.Sample.LogStartOffset,
            LastStableOffset = status.Sample.LastStableOffset,
            EndOffset = status.Sample.EndOffset,
            Records = status.Sample.Lag.Records ?? -1,
            LagSeconds = status.Sample.Lag.LagSeconds ?? -1,
            WaitingCount = status.Sample.WaitingCount ?? -1,
            LostCount = status.LostCount,
            StillSinceMs = status.StillSinceMs ?? -1,
            ReadPerSecond = status.ReadPerSecond ?? -1,
            WrittenPerSecond = status.WrittenPerSecond ?? -1,
            Assumed = status.Sample.Lag.Assumed ?? -1,
            HoleCount = status.Sample.Lag.HoleCount,
            SkippedFromOffset = status.Sample.Lag.Skipped?.FromOffset ?? 0,
            SkippedEndOffset = status.Sample.Lag.Skipped?.EndOffset ?? 0,
            SkippedCount = status.Sample.Lag.Skipped?.Count ?? 0,
        };

    /// <summary>Converts a partition's lag from its wire form.</summary>
    public static PartitionLag ToLag(this GroupNotes.Evidence note)
    {
        var whole = PartitionLag.Of(
            new(note.Topic, note.Partition),
            Known(note.Committed),
            Known(note.LogStartOffset),
            Known(note.EndOffset),
            Known(note.Assumed)
        );
        return whole.Without(whole.Records - note.Records - note.HoleCount ?? 0).AtMost(Known(note.Records)) with
        {
            LagSeconds = Known(note.LagSeconds),
            MissedCount = note.LostCount,
            Skipped = note.SkippedCount > 0 ? new(note.SkippedFromOffset, note.SkippedEndOffset) { Count = note.SkippedCount } : null,
        };
    }

    private static PartitionStatus StatusOf(GroupNotes.Evidence note)
    {
        var lag = note.ToLag();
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
