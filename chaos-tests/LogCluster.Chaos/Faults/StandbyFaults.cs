using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Faults;

/// <summary>An operator's commands on a standby cluster.</summary>
internal static class StandbyFaults
{
    /// <summary>Makes the standby follow the primary. After a switchover, this is a failback.</summary>
    public static Fault Follow(StandbyPair pair) =>
        new("standby start", string.Join(", ", pair.Standby.Nodes), TimeSpan.Zero, pair.FollowAsync, () => Task.CompletedTask);

    /// <summary>Switches over, and injects a crash after the standby has logged a role. The switchover must still succeed.</summary>
    public static Fault SwitchOver(StandbyPair pair, string role, TimeSpan delay, Fault crash)
    {
        var switchover = Task.CompletedTask;
        return new($"{crash.Name} while {role.ToLowerInvariant()}", crash.Target, crash.Duration, BeginAsync, EndAsync)
        {
            StopsService = true,
        };

        async Task BeginAsync()
        {
            var reached = new TaskCompletionSource();
            foreach (var node in pair.Standby.Nodes)
            {
                node.OnLine = line =>
                {
                    if (line.Contains($"The standby role is now {role}", StringComparison.Ordinal))
                        reached.TrySetResult();
                };
            }

            switchover = pair.SwitchOverAsync();
            await await Task.WhenAny(reached.Task, switchover);
            await reached.Task.WaitAsync(Wait.DefaultTimeout);
            await RealTime.PassAsync(delay);
            await crash.Begin();
        }

        Task EndAsync() => Task.WhenAll(crash.End(), switchover);
    }
}
