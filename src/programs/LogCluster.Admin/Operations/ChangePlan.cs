namespace LogCluster.Admin.Operations;

/// <summary>
/// A validated change: its preview, its risks and its execution. Operations whose preview has more structure return their own plan type.
/// </summary>
public sealed record ChangePlan(IReadOnlyList<Difference> Changes, Func<Task> ApplyAsync)
{
    public IReadOnlyList<PlanWarning> Warnings { get; init; } = [];

    /// <summary>Plans a change that the cluster can validate without applying it.</summary>
    /// <param name="send">Sends the request. Its argument is the request's validate-only flag.</param>
    internal static async Task<ChangePlan> ValidateAsync(IReadOnlyList<Difference> changes, Func<bool, Task> send)
    {
        await send(true);
        return new(changes, () => send(false));
    }
}

/// <summary>Something before and after a change, in words. Null means that it does not exist.</summary>
public sealed record Difference(string Subject, string? Now, string? After);
