using LogCluster.Core;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Transactions;

/// <summary>Retries the requests of one commit until its deadline, and tracks whether it may have taken effect. Thread-safe.</summary>
internal sealed class CommitAttempts(AmqpContext node)
{
    /// <summary>How long a commit retries. It covers several failovers, but a stuck commit delays the consumers of its targets.</summary>
    public const int TimeoutMs = 30_000;

    private readonly long _endMs = node.MonotonicMs + TimeoutMs;
    private AmqpException? _failure;

    public CommitState State { get; private set; }

    public static ErrorCode ErrorOf(TransactionResponse? response) => (ErrorCode?)response?.Code ?? ErrorCode.RequestTimedOut;

    /// <summary>Enters the deciding state, in which a successful request commits the transaction.</summary>
    public void BeginDecision()
    {
        Invariant.Check(State == CommitState.Preparing && _failure is null);
        State = CommitState.Deciding;
    }

    /// <summary>Returns to the preparing state after a one-phase commit is known to have had no effect.</summary>
    public void CancelDecision()
    {
        Invariant.Check(State == CommitState.Deciding);
        State = CommitState.Preparing;
    }

    /// <summary>
    /// Retries an operation until its result is not retriable, and returns that result. Throws <see cref="AmqpException"/> once the commit
    /// has failed.
    /// </summary>
    /// <param name="awaited">Names the resource in the timeout error.</param>
    public async Task<ErrorCode> RetryAsync(object awaited, Func<Task<ErrorCode>> attempt)
    {
        var last = await node.RetryAsync(RetryPolicy.Failover, _endMs, AttemptAsync, static error => !error.IsRetriable());
        return last.IsRetriable() ? throw Fail($"the commit timed out waiting for {awaited} ({last})") : last;

        async Task<ErrorCode> AttemptAsync()
        {
            if (_failure is { } failure)
                throw failure;
            var error = await attempt();
            if (error.IsRetriable() && State == CommitState.Deciding)
                State = CommitState.InDoubt;
            return error;
        }
    }

    /// <summary>
    /// Marks the commit as failed, which stops all concurrent retries. Returns the first recorded failure for the caller to throw.
    /// </summary>
    public AmqpException Fail(string reason) =>
        Interlocked.CompareExchange(ref _failure, AmqpException.Precondition(reason), null) ?? _failure;
}

/// <summary>The progress of a commit, which determines whether a failure implies a rollback.</summary>
internal enum CommitState
{
    /// <summary>No request can commit the transaction yet, so a failure rolls it back.</summary>
    Preparing,

    /// <summary>The current request commits the transaction. A definite error still proves a rollback.</summary>
    Deciding,

    /// <summary>A deciding request got no definite response, so a later failure does not prove a rollback.</summary>
    InDoubt,
}
