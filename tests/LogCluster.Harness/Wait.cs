using System.Diagnostics;
using System.Runtime.CompilerServices;

namespace LogCluster.Harness;

/// <summary>
/// Waits in real time for something that must happen, and throws <see cref="TimeoutException"/> if it does not. To show that something
/// does not happen, a test waits for a later event.
/// </summary>
public static class Wait
{
    /// <summary>Far more than a request, an election or a rebalance takes on a busy machine.</summary>
    public static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(1);

    /// <summary>For the start of a process, and for all that needs a JVM or a timer of the node.</summary>
    public static readonly TimeSpan LongTimeout = TimeSpan.FromMinutes(5);

    private const double PauseMinMs = 10;
    private const double PauseMaxMs = 500;

    /// <param name="state">Describes how far things have come, for the message of the timeout.</param>
    public static Task UntilAsync(
        Func<bool> isReached,
        Func<string>? state = null,
        TimeSpan? timeout = null,
        [CallerArgumentExpression(nameof(isReached))] string goal = ""
    ) => UntilAsync(() => Task.FromResult(isReached()), state, timeout, goal);

    /// <param name="state">Describes how far things have come, for the message of the timeout.</param>
    public static async Task UntilAsync(
        Func<Task<bool>> isReached,
        Func<string>? state = null,
        TimeSpan? timeout = null,
        [CallerArgumentExpression(nameof(isReached))] string goal = ""
    )
    {
        var limit = timeout ?? DefaultTimeout;
        if (!await IsReachedAsync(isReached, limit))
            throw new TimeoutException($"Waited {limit.TotalSeconds} s for {goal}\n{state?.Invoke()}".TrimEnd());
    }

    /// <summary>Looks at a value until it is as expected, and returns it. The message of a timeout has the last value.</summary>
    public static async Task<T> ForAsync<T>(
        Func<Task<T>> look,
        Func<T, bool> isExpected,
        TimeSpan? timeout = null,
        [CallerArgumentExpression(nameof(isExpected))] string goal = ""
    )
    {
        T seen = default!;
        await UntilAsync(IsExpectedAsync, () => $"The last value was {seen}", timeout, goal);
        return seen;

        async Task<bool> IsExpectedAsync()
        {
            seen = await look();
            return isExpected(seen);
        }
    }

    /// <summary>Repeats an attempt while it fails with a transient error. The message of a timeout has the last error.</summary>
    public static Task RetryAsync(
        Func<Task> attempt,
        Func<Exception, bool> isTransient,
        TimeSpan? timeout = null,
        [CallerArgumentExpression(nameof(attempt))] string goal = ""
    )
    {
        var error = "";
        return UntilAsync(SucceedsAsync, () => error, timeout, goal);

        async Task<bool> SucceedsAsync()
        {
            try
            {
                await attempt();
                return true;
            }
            catch (Exception e) when (isTransient(e))
            {
                error = e.Message;
                return false;
            }
        }
    }

    /// <summary>For a caller that judges the outcome itself: returns false instead of throwing.</summary>
    public static async Task<bool> IsReachedAsync(Func<Task<bool>> isReached, TimeSpan timeout)
    {
        var clock = Stopwatch.StartNew();
        while (!await isReached())
        {
            if (clock.Elapsed > timeout)
                return false;
            // A look may start a process, so a long wait looks less often.
            await Task.Delay(TimeSpan.FromMilliseconds(Math.Clamp(clock.Elapsed.TotalMilliseconds / 4, PauseMinMs, PauseMaxMs)));
        }

        return true;
    }
}

/// <summary>
/// Lets time pass where that is part of what a test does: the gap between two records, or the length of a fault. It is no way to wait for
/// a result; that is <see cref="Wait"/>.
/// </summary>
public static class RealTime
{
    public static Task PassAsync(TimeSpan duration) => Task.Delay(duration);

    public static Task PassAsync(int durationMs) => Task.Delay(durationMs);

    public static void Pass(TimeSpan duration) => Thread.Sleep(duration);

    public static void Pass(int durationMs) => Thread.Sleep(durationMs);
}
