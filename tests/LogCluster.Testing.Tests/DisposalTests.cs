using System.Diagnostics;

namespace LogCluster.Testing.Tests;

/// <summary>Runs alone, because it counts what the whole process holds.</summary>
[Collection(nameof(DisposalTests))]
[CollectionDefinition(nameof(DisposalTests), DisableParallelization = true)]
[Trait("Category", "Slow")]
public sealed class DisposalTests
{
    [Fact]
    public async Task A_hundred_clusters_run_side_by_side_and_leave_nothing()
    {
        var (sockets, timers) = (Sockets(), Timer.ActiveCount);
        var clocks = await UseClustersAsync(100);

        // Before any collection, whose finalizers would hide a leak. The test runner has a few timers of its own.
        Assert.True(SpinWait.SpinUntil(() => !Sockets().Except(sockets).Any(), 10_000), "A socket is left.");
        Assert.InRange(Timer.ActiveCount, 0, timers + 5);
        Assert.DoesNotContain(ThreadNames(), name => name is "logins" or "event loop" or "loop supervisor");
        Assert.False(Directory.Exists("/memory"));
        await Task.Yield();
        GC.Collect();
        GC.WaitForPendingFinalizers();
        GC.Collect();
        // Idle threads may still refer to the last work that they did.
        Assert.InRange(clocks.Count(clock => clock.IsAlive), 0, 10);
    }

    /// <summary>Every part of a cluster refers to its clock.</summary>
    private static async Task<List<WeakReference>> UseClustersAsync(int count)
    {
        var clusters = await Task.WhenAll(
            Enumerable
                .Range(0, count)
                .Select(index =>
                    TestCluster.StartAsync(
                        new()
                        {
                            NodeCount = index % 25 == 0 ? 3 : 1,
                            UseTls = index % 20 == 0,
                            Timeout = TimeSpan.FromMinutes(3),
                        }
                    )
                )
        );
        foreach (var kafka in clusters)
        {
            await kafka.CreateTopicAsync("t");
            using var producer = kafka.Producer(config => config.EnableIdempotence = false);
            await producer.SendAsync("t", "a");
        }

        await clusters[0].Nodes[0].PauseAsync();
        foreach (var kafka in clusters)
            await kafka.DisposeAsync();
        var clocks = clusters.Select(kafka => new WeakReference(kafka.Clock)).ToList();
        Array.Clear(clusters);
        return clocks;
    }

    private static List<string> Sockets() =>
        [
            .. Directory
                .GetFiles("/proc/self/fd")
                .Select(file => new FileInfo(file).LinkTarget ?? "")
                .Where(target => target.StartsWith("socket:", StringComparison.Ordinal)),
        ];

    private static string[] ThreadNames()
    {
        using var names = Process.Start(
            new ProcessStartInfo("sh", ["-c", $"cat /proc/{Environment.ProcessId}/task/*/comm"])
            {
                RedirectStandardOutput = true,
                UseShellExecute = false,
            }
        )!;
        return names.StandardOutput.ReadToEnd().Split('\n');
    }
}
