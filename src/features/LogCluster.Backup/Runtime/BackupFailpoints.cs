namespace LogCluster.Backup.Runtime;

/// <summary>The rules behind the promises of a backup. Only the simulator replaces them, to prove that its checks notice.</summary>
public sealed record BackupFailpoints
{
    public static readonly BackupFailpoints Right = new();

    /// <summary>Progress that is read after the marks may be ahead of the records that it has led to.</summary>
    public bool ReadsProgressFirst { get; init; } = true;

    /// <summary>A commit is acknowledged before its markers are written, and a restore aborts what has no marker.</summary>
    public bool WaitsForMarkers { get; init; } = true;

    /// <summary>A restored transaction has no coordinator, so it would hold back read_committed for good.</summary>
    public bool AbortsOpenTransactions { get; init; } = true;
}
