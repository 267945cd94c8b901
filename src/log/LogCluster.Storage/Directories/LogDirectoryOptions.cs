namespace LogCluster.Storage.Directories;

/// <summary>What a log directory needs to know when it is opened.</summary>
public sealed record LogDirectoryOptions
{
    /// <summary>The settings with which logs are opened; later changes are set on each log.</summary>
    public LogConfig Config { get; init; } = LogConfig.Default;

    /// <summary>Other settings for the logs of these topics.</summary>
    public IReadOnlyDictionary<string, LogConfig>? TopicConfigs { get; init; }

    /// <summary>The node serves tiered logs, so a log may start before its first segment.</summary>
    public bool HasBucket { get; init; }

    /// <summary>Wall clock.</summary>
    public long WallClockMs { get; init; }

    /// <summary>Source of the ids in the names of deleted, future and stray directories, and of the sync marker of the journal.</summary>
    public Random Random { get; init; } = new(0);

    /// <summary>The size at which the journal lets logs be flushed, so that it can delete files.</summary>
    public long JournalBytesMax { get; init; } = 256 << 20;

    /// <summary>
    /// How many logs are opened side by side (<c>num.recovery.threads.per.data.dir</c>). The observer runs on those threads.
    /// </summary>
    public int RecoveryThreads { get; init; } = 1;
}
