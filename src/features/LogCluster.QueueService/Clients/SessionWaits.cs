using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Lets the methods of a connection wait for a condition. It is checked after each turn of the strand, and from time to time. A wait that
/// takes too long throws an <see cref="AmqpException"/>, which closes the connection, so that its client can try another node.
/// </summary>
internal sealed class SessionWaits(AmqpContext node, Alarm alarm)
{
    private const int PatienceMs = 60_000;
    private const int CheckIntervalMs = 50;

    /// <summary>The methods of a client that is gone must not keep its messages from other consumers for long.</summary>
    private const int AbandonedPatienceMs = 2_000;

    private readonly List<Waiter> _waiters = [];
    private long _abandonedEndMs = long.MaxValue;

    /// <param name="awaited">Names it in the error.</param>
    public Task UntilAsync(Func<bool> condition, string awaited) =>
        Add(condition, awaited, node.MonotonicMs + PatienceMs, needsClient: true);

    /// <summary>Waits for something that is up to the client or its quota, as long as the client is there.</summary>
    public Task UntilClientMayAsync(Func<bool> condition) => Add(condition, "the client", long.MaxValue, needsClient: true);

    /// <summary>Waits for work that cleans up, also after the client is gone.</summary>
    public Task UntilCleanAsync(Func<bool> condition, string awaited) =>
        Add(condition, awaited, node.MonotonicMs + PatienceMs, needsClient: false);

    /// <summary>Waits for work whose own waits are limited.</summary>
    public Task ForeverAsync(Func<bool> condition) => Add(condition, "the channels", long.MaxValue, needsClient: false);

    /// <summary>Repeats an attempt until it has a result.</summary>
    public async Task<T> RetryAsync<T>(Func<Task<T?>> attempt, string awaited)
        where T : class
    {
        var endMs = node.MonotonicMs + PatienceMs;
        for (var pauseMs = 2; ; pauseMs = RetryPauses.After(pauseMs))
        {
            if (await attempt() is { } result)
                return result;
            if (IsOver(endMs, needsClient: true))
                throw Failure(awaited);
            await node.PauseAsync(pauseMs);
        }
    }

    /// <summary>The client is gone.</summary>
    public void Abandon() => _abandonedEndMs = Math.Min(_abandonedEndMs, node.MonotonicMs + AbandonedPatienceMs);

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

    /// <summary>A long wait for the cluster is checked less often, because thousands of connections may share it.</summary>
    private long CheckPauseMsOf(Waiter waiter) =>
        waiter is { EndMs: long.MaxValue, NeedsClient: true }
            ? CheckIntervalMs
            : Math.Clamp((node.MonotonicMs - waiter.StartMs) / 3, CheckIntervalMs, RetryPauses.LongestMs);

    private bool IsOver(long endMs, bool needsClient) =>
        node.IsStopped || node.MonotonicMs >= (needsClient ? Math.Min(endMs, _abandonedEndMs) : endMs);

    private static AmqpException Failure(string awaited) => new(ReplyCode.InternalError, $"the node has waited too long for {awaited}");

    private sealed record Waiter(
        Func<bool> Condition,
        string Awaited,
        long StartMs,
        long EndMs,
        bool NeedsClient,
        TaskCompletionSource Done
    );
}
