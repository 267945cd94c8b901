using System.Diagnostics;
using LogCluster.Networking.Tcp;

namespace LogCluster.LoadGenerator.Cores;

/// <summary>
/// Gives the event loop bursts of work with idle moments between them, and measures how soon it has its threads. A callback sleeps instead
/// of computing, so a small machine can stand in for one with DOTNET_PROCESSOR_COUNT cores.
/// </summary>
internal static class LoopBursts
{
    private const int Bursts = 41;
    private const int CallbacksPerCore = 30;
    private const int IdleMs = 5;

    public static async Task<int> RunAsync()
    {
        var network = new TcpNetwork(new TcpNetworkOptions());
        var wanted = (Environment.ProcessorCount * 3 / 4) + 1;
        var delaysMs = new List<double>();
        for (; delaysMs.Count < Bursts; await Task.Delay(IdleMs))
        {
            var (clock, running, startsMs) = (Stopwatch.StartNew(), 0, new double[CallbacksPerCore * Environment.ProcessorCount]);
            await Task.WhenAll(Enumerable.Range(0, startsMs.Length).Select(index => network.RunOnLoopAsync(() => WorkAsync(index))));
            delaysMs.Add(startsMs.Min());

            Task WorkAsync(int index)
            {
                startsMs[index] = Interlocked.Increment(ref running) >= wanted ? clock.Elapsed.TotalMilliseconds : double.PositiveInfinity;
                Thread.Sleep(1);
                return Task.FromResult(Interlocked.Decrement(ref running));
            }
        }

        Console.WriteLine(
            $"{wanted} threads work after {delaysMs[0]:F1} ms at first, and after {delaysMs.Order().ElementAt(Bursts / 2):F1} ms later."
        );
        return 0;
    }
}
