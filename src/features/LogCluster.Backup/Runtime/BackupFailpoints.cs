namespace LogCluster.Backup.Runtime;

/// <summary>
/// Failpoints that inject bugs and delays into backups. Only tests change them, to prove that the checks detect the bugs.
/// </summary>
public sealed record BackupFailpoints
{
    public static readonly BackupFailpoints None = new();

    /// <summary>
    /// Reads consumer progress before marking log ends. Otherwise an offset may be ahead of the records that it produced.
    /// </summary>
    public bool ReadsProgressFirst { get; init; } = true;

    /// <summary>Waits for the markers of acknowledged commits. Otherwise a restore aborts those transactions.</summary>
    public bool WaitsForMarkers { get; init; } = true;

    /// <summary>Aborts restored open transactions. They have no coordinator, and would block read_committed consumers forever.</summary>
    public bool AbortsOpenTransactions { get; init; } = true;

    /// <summary>
    /// Rewinds a restored exchange to its state offset. Its last state has old topic ids, and may be ahead of its targets.
    /// </summary>
    public bool RewindsExchanges { get; init; } = true;

    /// <summary>Pauses commits while log ends are marked. Otherwise a restore point may contain a part of a transaction.</summary>
    public bool PausesCommits { get; init; } = true;

    /// <summary>Preserves the extents that were uploaded during a repack. Otherwise adopting the repack loses their records.</summary>
    public bool RebasesRepacks { get; init; } = true;

    /// <summary>Retains replaced packs while an older restore point references them.</summary>
    public bool MarksOlderPoints { get; init; } = true;

    /// <summary>The part that a restore omits without reporting it; null for none.</summary>
    public RestorePart? Omitted { get; init; }

    /// <summary>The length of a day for thinning restore points, so that a test need not simulate weeks.</summary>
    public long DayMs { get; init; } = TimeSpan.MillisecondsPerDay;

    /// <summary>Runs after the end of a log is marked, so that a test can delay the marks of the remaining logs.</summary>
    public Func<TopicPartition, Task> AfterEndMark { get; init; } = _ => Task.CompletedTask;
}

/// <summary>The parts of a restore that a test can omit.</summary>
public enum RestorePart
{
    TopicSettings,
    GroupSettings,
    CommittedOffsets,
    DeliveryStates,
    DelayedMessages,
    Exchanges,
    Bindings,
    Policies,
    BrokerSettings,
    Access,
}
