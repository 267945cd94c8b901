using LogCluster.Replication.InSync;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Copying;

/// <summary>
/// The copy of one partition, within one leader epoch of each cluster. Its fetcher changes it; any thread may read the progress.
/// <code>
/// unvalidated --the source has the last batch--> validated --any error--> unvalidated, after a pause
/// any state --the source lacks records of this log--> blocked, until the local leader epoch ends
/// </code>
/// </summary>
internal sealed class CopiedLog(Partition partition, LeaderEpoch epoch, SourcePartition source)
{
    private const int RetryMs = 500;

    private volatile CopyProgress _progress = new();

    public Partition Partition => partition;

    public LeaderEpoch Epoch => epoch;

    public SourcePartition Source => source;

    public CopyProgress Progress => _progress;

    /// <summary>The monotonic time before which the log is not fetched.</summary>
    public long RetryAtMs { get; private set; } = long.MinValue;

    /// <summary>
    /// The log end offset before the last append. Followers must reach it before the next fetch, or they would leave the ISR.
    /// </summary>
    public long AwaitedOffset { get; set; }

    /// <summary>The monotonic time of the last fetch into the empty log; null if the log had records from the start.</summary>
    public long? FirstFetchMs { get; set; }

    /// <summary>Records that the log equals the source below an offset.</summary>
    public void OnCopied(long nextOffset, long sourceEndOffset, bool isRestEmpty = false)
    {
        Invariant.Check(!_progress.IsBlocked && nextOffset >= _progress.NextOffset);
        _progress = new(nextOffset, sourceEndOffset, isRestEmpty);
    }

    public void Fail(string problem, long monotonicMs)
    {
        if (!_progress.IsBlocked)
            (_progress, RetryAtMs) = (new(Problem: problem.TrimEnd('.')), monotonicMs + RetryMs);
    }

    public void Block(string reason) => (_progress, RetryAtMs) = (new(Problem: reason, IsBlocked: true), long.MaxValue);
}

/// <summary>The progress of a <see cref="CopiedLog"/>. Immutable.</summary>
/// <param name="NextOffset">The offset to fetch; -1 while the log is not validated.</param>
/// <param name="SourceEndOffset">The high watermark of the source; -1 before the first fetch.</param>
/// <param name="IsRestEmpty">Kafka's compaction has left no batch between the two offsets.</param>
internal sealed record CopyProgress(
    long NextOffset = -1,
    long SourceEndOffset = -1,
    bool IsRestEmpty = false,
    string Problem = "",
    bool IsBlocked = false
)
{
    public bool IsValidated => NextOffset >= 0;

    public bool HasBacklog => IsValidated && !IsRestEmpty && NextOffset != SourceEndOffset;
}
