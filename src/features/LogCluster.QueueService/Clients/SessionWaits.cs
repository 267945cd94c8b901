using LogCluster.Node.Runtime;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Lets the methods of a connection wait for a condition. It is checked after each turn of the strand, and periodically. A timeout throws
/// an <see cref="AmqpException"/>, which closes the connection, so that its client can try another node.
/// </summary>
internal sealed class SessionWaits(AmqpContext node, Alarm alarm)
{
    private const int TimeoutMs = 60_000;
    private const int CheckIntervalMs = 50;

    /// <summary>
    /// The timeout after the client disconnects. It is short, so that pending methods do not withhold messages from other consumers.
    /// </summary>
    private const int AbandonedTimeoutMs = 2_000;

    private readonly List<Waiter> _waiters = [];
    private long _abandonedEndMs = long.MaxValue;

    /// <summary>Waits until a condition is true. Throws <c>AmqpException</c> on timeout.</summary>
    /// <param name="awaited">Describes the awaited resource in the timeout error.</param>
    public Task UntilAsync(Func<bool> condition, string awaited) =>
        Add(condition, awaited, node.MonotonicMs + TimeoutMs, needsClient: true);

    /// <summary>Waits for a condition that depends on the client or its quota, with no timeout while the client is connected.</summary>
    public Task UntilClientMayAsync(Func<bool> condition) => Add(condition, "the client", long.MaxValue, needsClient: true);

    /// <summary>Waits for cleanup work, even after the client has disconnected.</summary>
    public Task UntilCleanAsync(Func<bool> condition, string awaited) =>
        Add(condition, awaited, node.MonotonicMs + TimeoutMs, needsClient: false);

    /// <summary>Waits without a timeout, for work that has its own timeouts.</summary>
    public Task ForeverAsync(Func<bool> condition) => Add(condition, "the channels", long.MaxValue, needsClient: false);

    /// <summary>Retries with backoff until an attempt returns a result. Throws <see cref="AmqpException"/> on timeout.</summary>
    public async Task<T> RetryAsync<T>(Func<Task<T?>> attempt, string awaited)
        where T : class
    {
        var endMs = node.MonotonicMs + TimeoutMs;
        // The deadline is part of the condition, because it moves if the client disconnects.
        return await node.RetryAsync(RetryPolicy.Failover, RetryPolicy.NoDeadline, attempt, IsFinal) ?? throw Failure(awaited);

        bool IsFinal(T? result) => result is not null || IsOver(endMs, needsClient: true);
    }

    /// <summary>Shortens the timeouts because the client has disconnected.</summary>
    public void Abandon() => _abandonedEndMs = Math.Min(_abandonedEndMs, node.MonotonicMs + AbandonedTimeoutMs);

    public void Check()
    {
        if (_waiters.Count == 0)
            return;
        foreach (var waiter in _waiters)
        {
            if (waiter.Condition())
                waiter.Done.SetResult();
            else if (IsOver(waiter.EndMs, waiter.NeedsClient))
                waiter.Done.SetException(Failure(waiter.Awaited));
            else
                alarm.WakeBy(node.MonotonicMs + CheckPauseMsOf(waiter));
        }

        _waiters.RemoveAll(waiter => waiter.Done.Task.IsCompleted);
    }

    private Task Add(Func<bool> condition, string awaited, long endMs, bool needsClient)
    {
        if (condition())
            return Task.CompletedTask;
        _waiters.Add(
            new(condition, awaited, node.MonotonicMs, endMs, needsClient, new(TaskCreationOptions.RunContinuationsAsynchronously))
        );
        return _waiters[^1].Done.Task;
    }

    /// <summary>
    /// Returns a waiter's polling interval. A long wait for the cluster is checked less often, because thousands of connections may share
    /// it.
    /// </summary>
    private long CheckPauseMsOf(Waiter waiter) =>
        waiter is { EndMs: long.MaxValue, NeedsClient: true }
            ? CheckIntervalMs
            : Math.Clamp((node.MonotonicMs - waiter.StartMs) / 3, CheckIntervalMs, RetryPolicy.Failover.PauseMsMax);

    private bool IsOver(long endMs, bool needsClient) =>
        node.IsStopped || node.MonotonicMs >= (needsClient ? Math.Min(endMs, _abandonedEndMs) : endMs);

    private static AmqpException Failure(string awaited) => new(ReplyCode.InternalError, $"the node timed out waiting for {awaited}");

    private sealed record Waiter(
        Func<bool> Condition,
        string Awaited,
        long StartMs,
        long EndMs,
        bool NeedsClient,
        TaskCompletionSource Done
    );
}
