namespace LogCluster.Admin.Health;

/// <summary>
/// The offsets that all replicas of a partition have. Retention runs on each broker by itself, so their logs may start at different ones.
/// </summary>
/// <param name="Starts">
/// The first offset of each replica, from the leader's log start offset on. It is <paramref name="EndOffset"/> for a replica that has none
/// of these records.
/// </param>
public sealed record ComparedRange(IReadOnlyList<(NodeId Broker, long Offset)> Starts, long StartOffset, long EndOffset)
{
    public long From => Starts.Max(start => start.Offset);

    /// <summary>Why there is nothing to compare, although the leader has records; null if there is something.</summary>
    public string? Fault =>
        StartOffset == EndOffset
            ? null
            : Starts
                .Where(start => start.Offset >= EndOffset)
                .Select(start => $"replica {start.Broker} has no records from offset {StartOffset} on")
                .FirstOrDefault();

    /// <summary>The result if no difference was found. A replica that starts later than the leader may have lost records.</summary>
    public string Identical =>
        string.Join(
            "; ",
            [
                "identical",
                .. Starts
                    .Where(start => start.Offset > StartOffset)
                    .Select(start => $"replica {start.Broker} starts at offset {start.Offset}"),
            ]
        );
}
