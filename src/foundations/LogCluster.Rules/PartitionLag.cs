using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>A group's lag in one partition, calculated identically for logctl, the HTTP pages and metrics. Immutable.</summary>
/// <param name="Committed">Null if the group has committed no offset there.</param>
/// <param name="EndOffset">The high watermark; null if the leader does not respond.</param>
/// <param name="Records">
/// The number of unread records; null if the leader does not respond. It counts offsets until <see cref="AtMost"/> corrects it.
/// </param>
/// <param name="LagSeconds">The age of the first unread record; 0 if there is none, and null if its timestamp is unknown.</param>
public sealed record PartitionLag(TopicPartition Partition, long? Committed, long? EndOffset, long? Records, double? LagSeconds)
{
    /// <summary>The offset of the next record for the group; null if nothing is unread, or the lag is unknown.</summary>
    public long? FirstUnreadOffset => Records > 0 ? Progress - DoneCount : null;

    /// <summary>The position of a group without a commit, if the coordinator knows where its consumers start.</summary>
    public long? Assumed { get; private init; }

    /// <summary>Whether the group has a committed or an assumed position. Only such partitions count in totals.</summary>
    public bool HasPosition => Position is not null;

    /// <summary>The committed or else the assumed offset. It is below the log start offset if the group has missed records.</summary>
    public long? Position => Committed ?? Assumed;

    /// <summary>The unread offsets that contain no record: transaction markers, aborted records and gaps.</summary>
    public long HoleCount { get; private init; }

    /// <summary>The end offset minus the unread offsets. Its growth is the group's read throughput.</summary>
    public long? Progress => EndOffset - Records - HoleCount;

    /// <summary>The number of records that were deleted before the group read them, or an upper bound.</summary>
    public long MissedCount { get; init; }

    /// <summary>The records that a member has recently jumped over, although the log still contains them; null if there are none.</summary>
    public SkippedRecords? Skipped { get; init; }

    /// <summary>Limits the lag to the number of records that the leader has counted from <see cref="FirstUnreadOffset"/>.</summary>
    public PartitionLag AtMost(long? recordCount) =>
        Records - recordCount is > 0 and var holes
            ? this with
            {
                Records = recordCount,
                LagSeconds = recordCount > 0 ? LagSeconds : 0,
                HoleCount = HoleCount + holes,
            }
            : this;

    /// <summary>Limits the missed and the skipped offsets to the numbers of records that the leader has counted there, if known.</summary>
    public PartitionLag WithLossesAtMost(long? missedCount, long? skippedCount) =>
        (missedCount ?? skippedCount) is null
            ? this
            : this with
            {
                MissedCount = Math.Min(MissedCount, missedCount ?? MissedCount),
                Skipped =
                    Skipped is null || skippedCount == 0
                        ? null
                        : Skipped with
                        {
                            Count = Math.Min(Skipped.Count, skippedCount ?? Skipped.Count),
                        },
            };

    /// <summary>
    /// Ignores a single missed offset, where no leader has counted the records. A consumer that has caught up may stand before the marker
    /// of the last transaction.
    /// </summary>
    public PartitionLag WithoutPossibleMarker() => MissedCount == 1 ? this with { MissedCount = 0 } : this;

    /// <summary>
    /// Returns the lag without the records that a share group has already acknowledged or discarded above its start offset.
    /// </summary>
    public PartitionLag Without(long doneCount) =>
        doneCount > 0 && Records is { } records
            ? this with
            {
                Records = Math.Max(0, records - doneCount),
                LagSeconds = records > doneCount ? LagSeconds : 0,
                DoneCount = doneCount,
            }
            : this;

    /// <summary>
    /// Whether the committed offset exceeds the end offset. The group will then skip records, or fall back to <c>auto.offset.reset</c>.
    /// </summary>
    public bool IsBeyondEnd => Committed > EndOffset;

    private long DoneCount { get; init; }

    /// <summary>
    /// Returns the sorted topics for which a group has positions or assignments. All their partitions count, including partitions without
    /// a commit.
    /// </summary>
    public static IEnumerable<string> TopicsOf(IEnumerable<TopicPartition> positions, IEnumerable<TopicPartition> assigned) =>
        positions.Concat(assigned).Select(partition => partition.Topic).Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal);

    /// <summary>
    /// Calculates a group's lag in one partition. Deleted records do not count, and a commit above the end gives 0. Without a position,
    /// every record counts, because only the members know their <c>auto.offset.reset</c>. The offsets of the log are null if its leader
    /// does not respond.
    /// </summary>
    public static PartitionLag Of(
        TopicPartition partition,
        long? committed,
        long? logStartOffset,
        long? highWatermark,
        long? assumed = null
    )
    {
        if (logStartOffset is not { } start || highWatermark is not { } end)
            return new(partition, committed, highWatermark, Records: null, LagSeconds: null);
        var records = Math.Max(0, end - Math.Max(committed ?? assumed ?? start, start));
        return new(partition, committed, end, records, records == 0 ? 0 : null)
        {
            Assumed = committed is null ? assumed : null,
            MissedCount = Math.Max(0, start - (committed ?? assumed ?? start)),
        };
    }

    /// <summary>
    /// Sums the lag of the partitions with a position. Returns null if any lag is unknown, because a partial sum could look healthy.
    /// </summary>
    public static long? TotalOf(IEnumerable<PartitionLag> lags) =>
        lags.Aggregate((long?)0, (sum, lag) => sum + (lag is { HasPosition: false, Records: not null } ? 0 : lag.Records));

    /// <summary>Returns a copy with the lag in seconds, which is never negative despite clock skew.</summary>
    /// <param name="firstUnreadMs">The timestamp of the record at <see cref="FirstUnreadOffset"/>; null or -1 if there is none.</param>
    public PartitionLag WithAge(long? firstUnreadMs, long wallClockMs) =>
        firstUnreadMs is >= 0 ? this with { LagSeconds = Math.Max(0, wallClockMs - firstUnreadMs.Value) / 1000.0 } : this;
}

/// <summary>The offset range that a consumer jumped over after OFFSET_OUT_OF_RANGE. The end offset is excluded.</summary>
public sealed record SkippedRecords(long FromOffset, long EndOffset)
{
    /// <summary>The number of records in the range, or an upper bound.</summary>
    public long Count { get; init; } = EndOffset - FromOffset;
}
