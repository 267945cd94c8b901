namespace LogCluster.Admin.Topics;

/// <summary>A position in the logs of partitions. <c>RecordClient</c> finds the offsets that it stands for.</summary>
public abstract record OffsetPosition
{
    public sealed record Earliest : OffsetPosition;

    public sealed record Latest : OffsetPosition;

    public sealed record At(long Offset) : OffsetPosition;

    /// <summary>A number of records before the end.</summary>
    public sealed record FromEnd(long Count) : OffsetPosition;

    /// <summary>The first record that is not older than the timestamp.</summary>
    public sealed record Since(long TimestampMs) : OffsetPosition;
}
