using LogCluster.Admin.Groups;
using LogCluster.Admin.Positions;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Predicts the effect of an offset reset on a share group, which may have acknowledged records above its start offset. LogCluster discards
/// those acknowledgements only in a backward reset. Apache Kafka discards them in every reset, and does not report their offsets.
/// </summary>
internal static class QueueForecast
{
    /// <summary>Returns warnings about the records that a share group reset skips or redelivers.</summary>
    /// <param name="moves">The offset changes, each with an old and a new offset.</param>
    /// <param name="queues">The positions of the group, with their outlines.</param>
    /// <param name="ends">The end offsets of the logs.</param>
    public static IEnumerable<PlanWarning> Of(
        IEnumerable<OffsetMove> moves,
        IReadOnlyDictionary<TopicPartition, GroupOffset> queues,
        IReadOnlyDictionary<TopicPartition, long> ends
    )
    {
        var (skipped, repeated, forgotten, isUpperBound) = (0L, 0L, 0L, false);
        foreach (var move in moves)
        {
            var (from, to, end) = (move.From!.Value, move.To!.Value, ends[move.Partition]);
            var state = queues.GetValueOrDefault(move.Partition).Queue;
            var (distance, open) = (Math.Max(0, to - from), state?.Open);
            var finishedMax = Math.Max(0, end - from - (open ?? 0));
            repeated += Math.Max(0, from - to);
            if (state?.Outline is { HasPriorities: false } outline)
            {
                skipped += CountLive(to);
                repeated += to < from ? Math.Max(0, end - from - CountLive(end)) : 0;
                continue;
            }

            skipped += Math.Min(distance, open ?? distance);
            isUpperBound |= distance > 0 && finishedMax > 0 && (to < end || open is null);
            if (state?.Outline is null)
                forgotten += Math.Clamp(end - to, 0, finishedMax);
            else if (to < from)
                repeated += finishedMax;

            long CountLive(long below) => state!.Outline!.Live.Sum(span => Math.Max(0, Math.Min(span.End, below) - span.First));
        }

        yield return new PlanWarning.PositionMoves(skipped, repeated) { MaySkipFewer = isUpperBound };
        if (forgotten > 0)
            yield return new PlanWarning.FinishedRecordsForgotten(forgotten);
    }
}
