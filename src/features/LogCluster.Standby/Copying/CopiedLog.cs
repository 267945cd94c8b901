using LogCluster.Replication.InSync;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Copying;

/// <summary>
/// The copy of one partition, within one leader epoch of each cluster. Its fetcher changes it; any thread may read the state.
/// <code>
/// unvalidated, failed --the source has the last batch--> validated --a fetch succeeds--> copying
/// any state but blocked --any error--> failed
/// any state --the source lacks records of this log--> blocked, until the local leader epoch ends
/// </code>
/// </summary>
internal sealed class CopiedLog(Partition partition, LeaderEpoch epoch, SourcePartition source)
{
    private const int RetryMs = 500;

    private volatile CopyState _state = new CopyState.Unvalidated();

    public Partition Partition => partition;

    public LeaderEpoch Epoch => epoch;

    public SourcePartition Source => source;

    public CopyState State => _state;

    /// <summary>The offset to fetch. The state must be <see cref="CopyState.Fetchable"/>.</summary>
    public long NextOffset => ((CopyState.Fetchable)_state).NextOffset;

    /// <summary>Whether the source may have further batches.</summary>
    public bool HasBacklog =>
        _state is CopyState.Validated
        || (_state is CopyState.Copying { IsRestEmpty: false } copy && copy.NextOffset != copy.SourceEndOffset);

    /// <summary>
    /// The log end offset before the last append. Followers must reach it before the next fetch, or they would leave the ISR.
    /// </summary>
    public long AwaitedOffset { get; set; }

    /// <summary>The monotonic time of the last fetch into the empty log; null if the log had records from the start.</summary>
    public long? FirstFetchMs { get; set; }

    /// <summary>
    /// The source's high watermark when it last sent compacted records; -1 before the first fetch. The records that replaced the missing
    /// ones are below this offset, so a sync point with a lower end offset may lack keys.
    /// </summary>
    public long SupersededEndOffset
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    } = -1;

    /// <summary>Records that the log equals the source below an offset, from which it may be fetched.</summary>
    public void OnValidated(long nextOffset) => Advance(new CopyState.Validated(nextOffset));

    /// <summary>Records a successful fetch.</summary>
    public void OnCopied(long nextOffset, long sourceEndOffset, bool isRestEmpty = false) =>
        Advance(new CopyState.Copying(nextOffset, sourceEndOffset, isRestEmpty));

    public void Fail(string problem, long monotonicMs)
    {
        if (_state is not CopyState.Blocked)
            _state = new CopyState.Failed(problem.TrimEnd('.'), RetryAtMs: monotonicMs + RetryMs);
    }

    public void Block(string reason) => _state = new CopyState.Blocked(reason);

    /// <summary>Returns whether the log must be validated now.</summary>
    public bool IsValidationDue(long monotonicMs) =>
        _state is CopyState.Unvalidated || (_state is CopyState.Failed failed && failed.RetryAtMs <= monotonicMs);

    private void Advance(CopyState.Fetchable next)
    {
        Invariant.Check(_state is not CopyState.Blocked);
        Invariant.Check(_state is not CopyState.Fetchable current || next.NextOffset >= current.NextOffset);
        _state = next;
    }
}

/// <summary>The state of a <see cref="CopiedLog"/>. Immutable.</summary>
internal abstract record CopyState
{
    /// <summary>The log has not been compared with the source yet.</summary>
    public sealed record Unvalidated : CopyState;

    /// <summary>The states in which the log equals the source below the offset to fetch.</summary>
    public abstract record Fetchable(long NextOffset) : CopyState;

    /// <summary>No fetch has succeeded since the validation.</summary>
    public sealed record Validated(long NextOffset) : Fetchable(NextOffset);

    /// <summary>The last fetch has succeeded.</summary>
    /// <param name="SourceEndOffset">The high watermark of the source.</param>
    /// <param name="IsRestEmpty">Kafka's compaction has left no batch between the two offsets.</param>
    public sealed record Copying(long NextOffset, long SourceEndOffset, bool IsRestEmpty) : Fetchable(NextOffset);

    /// <summary>A request has failed. The log is validated again at a monotonic time.</summary>
    public sealed record Failed(string Problem, long RetryAtMs) : CopyState;

    /// <summary>The log differs from the source, and waits for an operator.</summary>
    public sealed record Blocked(string Reason) : CopyState;
}
