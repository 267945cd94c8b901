namespace LogCluster.Admin.Topics;

/// <summary>A position in the logs of partitions, and the offsets that it stands for.</summary>
public abstract record OffsetPosition
{
    public sealed record Earliest : OffsetPosition;

    public sealed record Latest : OffsetPosition;

    public sealed record At(long Offset) : OffsetPosition;

    /// <summary>A number of records before the end.</summary>
    public sealed record FromEnd(long Count) : OffsetPosition;

    /// <summary>The first record that is not older than the timestamp.</summary>
    public sealed record Since(long TimestampMs) : OffsetPosition;

    /// <summary>
    /// Returns an offset for each partition, within the limits of its log unless the user gave the offset itself. A time after the last
    /// record means the end.
    /// </summary>
    public async Task<SortedDictionary<TopicPartition, long>> ResolveAsync(
        OffsetClient offsets,
        IReadOnlyCollection<TopicPartition> partitions,
        bool isCommittedOnly = false
    )
    {
        switch (this)
        {
            case Earliest:
                return Offsets(await offsets.FindAsync(partitions, OffsetClient.Earliest));
            case At at:
                return new SortedDictionary<TopicPartition, long>(partitions.ToDictionary(partition => partition, _ => at.Offset));
        }

        var ends = Offsets(await offsets.FindAsync(partitions, OffsetClient.Latest, isCommittedOnly));
        if (this is FromEnd fromEnd)
        {
            var starts = Offsets(await offsets.FindAsync(partitions, OffsetClient.Earliest));
            foreach (var (partition, end) in ends.ToList())
                ends[partition] = Math.Max(starts[partition], end - fromEnd.Count);
        }
        else if (this is Since since)
        {
            foreach (var (partition, found) in await offsets.FindAsync(partitions, since.TimestampMs))
            {
                if (found.Offset >= 0)
                    ends[partition] = found.Offset;
            }
        }

        return ends;
    }

    private static SortedDictionary<TopicPartition, long> Offsets(SortedDictionary<TopicPartition, ListedOffset> found) =>
        new(found.ToDictionary(entry => entry.Key, entry => entry.Value.Offset));
}
