using System.Globalization;
using System.Runtime.CompilerServices;
using LogCluster.Simulation.Scenarios;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

/// <summary>
/// Finds a seed that catches an injected bug. <c>CaughtBy.txt</c> has the seeds that caught each bug before. They run first, which
/// saves most of the time. If such a seed catches nothing any more, all others run. LOGCLUSTER_UPDATE_SNAPSHOTS=1 writes the file again.
/// </summary>
internal static class MistakeHunt
{
    private const int SeedsMax = 1_000;
    private const int SeedsAtOnce = 4;

    private static readonly Lock WriteLock = new();
    private static readonly string File = Path.Combine(Path.GetDirectoryName(Here())!, "CaughtBy.txt");
    private static readonly SortedDictionary<string, int> Known = Read();

    /// <param name="runWithout">Runs the same seed without the bug. It has to pass, or the seed has caught something else.</param>
    public static void Catch(
        string mistake,
        Func<int, SimulationResult> run,
        ITestOutputHelper output,
        Func<int, SimulationResult>? runWithout = null
    )
    {
        IEnumerable<int[]> rounds = Enumerable.Range(1, SeedsMax).Chunk(SeedsAtOnce);
        if (Known.TryGetValue(mistake, out var known))
            rounds = rounds.Prepend([known]);
        foreach (var seeds in rounds)
        {
            if (
                seeds
                    .AsParallel()
                    .AsOrdered()
                    .Select(run)
                    .FirstOrDefault(result => result.Violation is not null && runWithout?.Invoke(result.Seed).Violation is null)
                is not { } caught
            )
                continue;
            output.WriteLine($"{mistake}: caught by seed {caught.Seed}: {caught.Violation}");
            Remember(mistake, caught.Seed);
            return;
        }

        Assert.Fail($"{mistake} was not caught within {SeedsMax} seeds");
    }

    private static SortedDictionary<string, int> Read() =>
        new(
            System
                .IO.File.ReadLines(File)
                .Select(line => line.Split(' '))
                .ToDictionary(words => words[0], words => int.Parse(words[1], CultureInfo.InvariantCulture)),
            StringComparer.Ordinal
        );

    private static void Remember(string mistake, int seed)
    {
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") != "1")
            return;
        lock (WriteLock)
        {
            var seeds = Read();
            seeds[mistake] = seed;
            System.IO.File.WriteAllLines(File, seeds.Select(one => $"{one.Key} {one.Value}"));
        }
    }

    private static string Here([CallerFilePath] string here = "") => here;
}
