using System.Collections.Concurrent;
using System.Runtime.ExceptionServices;

namespace LogCluster.Core.Waiting;

/// <summary>Awaits several tasks while staying on the caller's scheduler, which <c>Task.WhenAll</c> does not guarantee.</summary>
public static class ConcurrentTasks
{
    /// <summary>Starts all tasks, and returns their results in their order.</summary>
    public static async Task<List<T>> InOrderAsync<T>(this IEnumerable<Task<T>> tasks)
    {
        var results = new List<T>();
        foreach (var task in tasks.ToList())
            results.Add(await task);
        return results;
    }

    /// <summary>
    /// Processes the items in order, at most <c>countMax</c> at a time. After a failure, it starts no more items, and throws when the
    /// running items finish.
    /// </summary>
    public static async Task ForEachAsync<T>(this IEnumerable<T> items, int countMax, Func<T, Task> work)
    {
        var waiting = new ConcurrentQueue<T>(items);
        var failures = await Enumerable.Range(0, Math.Min(countMax, waiting.Count)).Select(_ => WorkAsync()).InOrderAsync();
        failures.Find(failure => failure is not null)?.Throw();

        async Task<ExceptionDispatchInfo?> WorkAsync()
        {
            try
            {
                while (waiting.TryDequeue(out var item))
                    await work(item);
                return null;
            }
            catch (Exception e)
            {
                waiting.Clear();
                return ExceptionDispatchInfo.Capture(e);
            }
        }
    }

    /// <summary>
    /// Waits until a task ends or the timeout expires, and returns whether the task has ended. Never throws its exception.
    /// </summary>
    public static async Task<bool> CompletesWithinAsync(this Task task, TimeSpan timeout, TimeProvider time)
    {
        var expired = new TaskCompletionSource();
        using (time.CreateTimer(_ => expired.TrySetResult(), null, timeout, Timeout.InfiniteTimeSpan))
            return await Task.WhenAny(task, expired.Task) == task;
    }
}
