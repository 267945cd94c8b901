using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Faults;

/// <summary>An operator's commands on a standby cluster, and the faults of that cluster. A failed check throws.</summary>
internal static class StandbyFaults
{
    /// <summary>A topic that requires all three replicas, and so is unavailable without any node.</summary>
    private const string Strict = "strict";

    /// <summary>Makes the standby follow the primary. After a switchover, this is a failback.</summary>
    public static Fault Follow(StandbyPair pair) =>
        new("standby start", string.Join(", ", pair.Standby.Nodes), TimeSpan.Zero, pair.FollowAsync, () => Task.CompletedTask);

    /// <summary>Limits the link from the primary. The standby must store records meanwhile, and catch up afterwards.</summary>
    public static Fault SlowLink(StandbyPair pair, int kilobytesPerSecond, TimeSpan duration)
    {
        return new($"link of {kilobytesPerSecond} KB/s", "the standby", duration, BeginAsync, EndAsync);

        Task BeginAsync() =>
            Network.LimitAsync(
                pair.Primary.Nodes.Select(node => node.Host),
                pair.Standby.Nodes.Select(node => node.Host),
                kilobytesPerSecond
            );

        async Task EndAsync()
        {
            var storedBytes = StoredBytes();
            await Wait.UntilAsync(() => StoredBytes() > storedBytes, goal: "progress on the slow link");
            await pair.Standby.Network.HealAsync();
            await new StandbyTool(pair.Standby.Bootstrap).SyncAsync();
        }

        long StoredBytes() =>
            pair
                .Standby.Nodes.SelectMany(node => node.ReplicasOf(Workload.Ordered))
                .SelectMany(replica => new DirectoryInfo(replica).GetFiles("*.log"))
                .Sum(segment => segment.Length);
    }

    /// <summary>Fills one disk of each standby node. The standby must catch up afterwards, without a restart or a resync.</summary>
    public static Fault FillDisks(StandbyPair pair, TimeSpan duration) =>
        new(
            "full disks",
            "the standby",
            duration,
            () => Task.WhenAll(pair.Standby.Disks.Select(disk => Task.Run(disk.Fill))),
            async () =>
            {
                foreach (var disk in pair.Standby.Disks)
                    disk.MakeRoom();
                await new StandbyTool(pair.Standby.Bootstrap).SyncAsync();
            }
        );

    /// <summary>
    /// Runs a drill while a standby node is down. It must serve all topics but the one that requires that node, and promote that one when
    /// the node returns. The clients stay with the primary.
    /// </summary>
    public static Fault DrillWithout(StandbyPair pair, Node node)
    {
        var logctl = new StandbyTool(pair.Standby.Bootstrap);
        return new("drill with an unavailable partition", $"{node}", TimeSpan.Zero, BeginAsync, EndAsync);

        async Task BeginAsync()
        {
            await LogctlAsync(pair.Primary, $"topics create {Strict} --replicas 3 --config min.insync.replicas=3");
            await logctl.SyncAsync();
            await node.KillAsync();
            await Wait.ForAsync(
                () => logctl.TryAsync("status"),
                status => status.Output.Contains("fewer in-sync", StringComparison.Ordinal)
            );
            var (exitCode, output) = await logctl.TryAsync("failover --drill --execute");
            if (exitCode != 1 || !output.Contains($"the promotion of {Strict} waits", StringComparison.Ordinal))
                throw new InvalidOperationException($"The drill has not deferred only {Strict}:\n{output}");
            await LogctlAsync(pair.Standby, $"topics describe {Workload.Ordered}");
        }

        async Task EndAsync()
        {
            await node.StartAsync();
            var (_, output) = await Wait.ForAsync(
                () => logctl.TryAsync("status"),
                status => status.Output.Contains("is not a standby", StringComparison.Ordinal)
            );
            if (output.Contains("Problem:", StringComparison.Ordinal))
                throw new InvalidOperationException($"The drill has ended with a problem:\n{output}");
            await LogctlAsync(pair.Standby, $"topics delete {Strict} --execute");
            await LogctlAsync(pair.Primary, $"topics delete {Strict} --execute");
        }

        static Task LogctlAsync(Cluster cluster, string line) =>
            new Tool(Executables.Logctl, ["-b", cluster.Bootstrap, .. line.Split(' ')]).RunAsync();
    }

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
