namespace LogCluster.StateMachines;

/// <summary>Runs a computation outside the host loop, and posts the result back to the loop.</summary>
internal static class OffloadedWork
{
    /// <summary>
    /// Runs <c>compute</c> outside the host loop, then schedules <c>onComputed</c> on the loop unless the host has discarded its transient
    /// state.
    /// </summary>
    /// <param name="post">Runs a command that writes nothing on the loop.</param>
    public static async Task RunAsync<T>(
        Func<T> compute,
        Func<T?, Decision<NoReply>> onComputed,
        HostTimers timers,
        Action<Func<Decision<NoReply>>> post
    )
        where T : class
    {
        var generation = timers.Generation;
        T? result = null;
        await Task.Yield();
        try
        {
            result = compute();
        }
        catch (Exception e)
        {
            post(() => throw new CommandFailedException(e));
        }
        post(() =>
        {
            // Unlike a command, a timer waits while the log rejects appends.
            if (timers.Generation == generation)
                timers.Schedule(0, () => onComputed(result));
            return default(NoReply);
        });
    }
}
