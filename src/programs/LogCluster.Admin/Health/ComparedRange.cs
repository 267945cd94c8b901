namespace LogCluster.Admin.Health;

/// <summary>
/// The offset range common to all replicas of a partition. Their start offsets may differ, because each broker applies retention
/// independently.
/// </summary>
/// <param name="Starts">
/// The first offset of each replica, from the leader's log start offset on. It is <paramref name="EndOffset"/> for a replica that has none
/// of these records.
/// </param>
public sealed record ComparedRange(IReadOnlyList<(NodeId Broker, long Offset)> Starts, long StartOffset, long EndOffset)
{
    public long From => Starts.Max(start => start.Offset);

    /// <summary>The error message if the leader has records but a replica has none of them; otherwise null.</summary>
    public string? Fault =>
        StartOffset == EndOffset
            ? null
            : Starts
                .Where(start => start.Offset >= EndOffset)
                .Select(start => $"replica {start.Broker} has no records from offset {StartOffset} on")
                .FirstOrDefault();

    /// <summary>
    /// The result text for matching replicas. It lists replicas that start after the leader, because they may have lost records.
    /// </summary>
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
