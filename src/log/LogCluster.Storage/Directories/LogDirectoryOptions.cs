namespace LogCluster.Storage.Directories;

/// <summary>The options for opening a log directory.</summary>
public sealed record LogDirectoryOptions
{
    /// <summary>The settings with which logs are opened; later changes are set on each log.</summary>
    public LogConfig Config { get; init; } = LogConfig.Default;

    /// <summary>Per-topic settings that override <c>Config</c>.</summary>
    public IReadOnlyDictionary<string, LogConfig>? TopicConfigs { get; init; }

    /// <summary>True if the node has an object store for tiered storage, so that a log may start before its first local segment.</summary>
    public bool HasBucket { get; init; }

    /// <summary>The current wall clock time, in milliseconds since 1970.</summary>
    public long WallClockMs { get; init; }

    /// <summary>The monotonic clock by which the journal adapts to the load and the disk. By default, it stands still.</summary>
    public TimeProvider Time { get; init; } = new StoppedClock();

    /// <summary>Source of the ids in the names of deleted, future and stray directories, and of the journal's sync markers.</summary>
    public Random Random { get; init; } = new(0);

    /// <summary>The journal size at which logs are flushed, so that old journal files can be deleted.</summary>
    public long JournalBytesMax { get; init; } = 256 << 20;

    /// <summary>
    /// How many logs are opened in parallel (<c>num.recovery.threads.per.data.dir</c>). The observer runs on those threads.
    /// </summary>
    public int RecoveryThreads { get; init; } = 1;

    private sealed class StoppedClock : TimeProvider
    {
        public override long GetTimestamp() => 0;
    }
}
