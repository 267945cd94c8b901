namespace LogCluster.Backup.Runtime;

/// <summary>
/// Failpoints that inject bugs and delays into backups. Only tests change them, to prove that the checks detect the bugs.
/// </summary>
public sealed record BackupFailpoints
{
    public static readonly BackupFailpoints None = new();

    /// <summary>
    /// Whether consumer progress is read before log end offsets are captured. Otherwise an offset may be ahead of the records that it
    /// produced.
    /// </summary>
    public bool ReadsProgressFirst { get; init; } = true;

    /// <summary>
    /// Whether a backup waits for the transaction markers of acknowledged commits. Otherwise a restore aborts those transactions.
    /// </summary>
    public bool WaitsForMarkers { get; init; } = true;

    /// <summary>
    /// Whether a restore aborts open transactions. They have no coordinator, and would block read_committed consumers forever.
    /// </summary>
    public bool AbortsOpenTransactions { get; init; } = true;

    /// <summary>
    /// Whether a restore rewinds each exchange to its captured state offset. The exchange's latest state has old topic ids, and may be
    /// ahead of its targets.
    /// </summary>
    public bool RewindsExchanges { get; init; } = true;

    /// <summary>
    /// Whether transaction commits are paused while log end offsets are captured. Otherwise a restore point may contain a part of a
    /// transaction.
    /// </summary>
    public bool PausesCommits { get; init; } = true;

    /// <summary>Whether extents uploaded during a repack are preserved. Otherwise adopting the repack loses their records.</summary>
    public bool RebasesRepacks { get; init; } = true;

    /// <summary>Whether garbage collection retains replaced packs that older restore points still reference.</summary>
    public bool MarksOlderPoints { get; init; } = true;

    /// <summary>The part that a restore omits without reporting it; null for none.</summary>
    public RestorePart? Omitted { get; init; }

    /// <summary>An error that a restore adds to each committed offset.</summary>
    public long OffsetError { get; init; }

    /// <summary>The length of a day for thinning restore points, so that a test need not simulate weeks.</summary>
    public long DayMs { get; init; } = TimeSpan.MillisecondsPerDay;

    /// <summary>A hook that runs after each log end offset is captured, so that a test can delay the remaining captures.</summary>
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
