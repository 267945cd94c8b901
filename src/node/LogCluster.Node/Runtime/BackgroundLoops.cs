using LogCluster.Core.Waiting;

namespace LogCluster.Node.Runtime;

/// <summary>
/// Supervises the node's background loops. A failed loop is reported and restarted with exponential backoff. Thread-safe. No loop restarts
/// after <see cref="Stop"/>.
/// </summary>
public sealed class BackgroundLoops(NodeFailures failures, TimeProvider time) : IDisposable
{
    private static readonly TimeSpan PauseMax = TimeSpan.FromSeconds(10);

    /// <summary>How long a loop must run before its backoff is reset.</summary>
    private static readonly TimeSpan Recovered = TimeSpan.FromMinutes(1);

    private readonly CancellationTokenSource _stop = new();

    /// <summary>
    /// Runs <paramref name="loop"/>, and restarts it after each failure. The task completes when the loop returns, or when the loop fails
    /// after <see cref="Stop"/> was called. Never throws.
    /// </summary>
    /// <param name="name">Names the loop in logs and metrics; one of a fixed set.</param>
    /// <param name="loop">Runs until its owner stops it. It is called again after a failure, so it must begin from any state.</param>
    public async Task RunAsync(string name, Func<Task> loop)
    {
        failures.Expect(FailureDomain.BackgroundLoop, name);
        var backoff = new RetryTimer(time, PauseMax);
        while (true)
        {
            var started = time.GetTimestamp();
            try
            {
                await loop();
                return;
            }
            catch (Exception e)
            {
                if (_stop.IsCancellationRequested)
                    return;
                failures.Report(FailureDomain.BackgroundLoop, name, e);
            }

            if (time.GetElapsedTime(started) > Recovered)
                backoff.OnSuccess();
            backoff.OnFailure();
            if (!await TryPauseAsync(backoff.Left))
                return;
        }
    }

    private async Task<bool> TryPauseAsync(TimeSpan pause)
    {
        try
        {
            await Task.Delay(pause, time, _stop.Token);
            return true;
        }
        catch (OperationCanceledException)
        {
            return false;
        }
    }

    public void Stop() => _stop.Cancel();

    public void Dispose() => _stop.Dispose();
}

/// <summary>
/// Tracks the time until the next retry after consecutive failures. Belongs to one loop.
/// </summary>
internal sealed class RetryTimer(TimeProvider time, TimeSpan max)
{
    /// <summary>The initial backoff: about the time that a new leader takes to learn of its election.</summary>
    private static readonly TimeSpan First = TimeSpan.FromMilliseconds(25);

    private long _since;
    private TimeSpan _pause;

    /// <summary>The time until the next attempt; zero when it may begin.</summary>
    public TimeSpan Left
    {
        get
        {
            if (_pause == TimeSpan.Zero)
                return TimeSpan.Zero;
            var left = _pause - time.GetElapsedTime(_since);
            return left > TimeSpan.Zero ? left : TimeSpan.Zero;
        }
    }

    public void OnFailure()
    {
        _since = time.GetTimestamp();
        _pause = new Backoff(First, max).Next(_pause);
    }

    public void OnSuccess() => _pause = TimeSpan.Zero;
}
