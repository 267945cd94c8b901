namespace LogCluster.Core.Waiting;

/// <summary>Waits for several tasks on the caller's scheduler, which <c>Task.WhenAll</c> may leave.</summary>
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
}
