using LogCluster.Core;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// The state of one partition's uploads, deletions or confirmations. Each kind runs one at a time, independently. A transfer finishes on
/// any thread; the maintenance loop makes the other transitions.
/// <code>
/// Idle --Start--> Running --Finish--> Finished --a maintenance pass has seen the result--> Idle
/// </code>
/// </summary>
internal sealed class TransferSlot
{
    private volatile TransferState _state;

    /// <summary>The running transfer. The task never faults.</summary>
    public Task Running { get; private set; } = Task.CompletedTask;

    public bool HasFinished => _state == TransferState.Finished;

    public bool IsFree => _state != TransferState.Running;

    /// <summary>The monotonic start time of the last transfer, for round-robin scheduling of partitions.</summary>
    public long StartedMs { get; private set; }

    /// <summary>The earliest monotonic time of the next transfer.</summary>
    public long RetryAtMs { get; set; }

    public bool CanStart(long monotonicMs) => _state == TransferState.Idle && monotonicMs >= RetryAtMs;

    /// <summary>Starts a transfer, which must call <see cref="Finish"/>.</summary>
    public void Start(long monotonicMs, Func<Task> transfer)
    {
        Move(TransferState.Idle, TransferState.Running);
        StartedMs = monotonicMs;
        Running = transfer();
    }

    public void Finish(long retryAtMs)
    {
        RetryAtMs = Math.Max(RetryAtMs, retryAtMs);
        Move(TransferState.Running, TransferState.Finished);
    }

    public void OnResultSeen() => Move(TransferState.Finished, TransferState.Idle);

    private void Move(TransferState from, TransferState to)
    {
        Invariant.Check(_state == from);
        _state = to;
    }

    private enum TransferState
    {
        Idle,
        Running,
        Finished,
    }
}
