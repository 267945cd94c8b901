using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;
using LogCluster.Harness;
using LogCluster.Simulation.Scenarios;
using Xunit.Abstractions;

namespace LogCluster.Simulation.Tests;

/// <summary>
/// Proves that the simulator detects each injected bug. <c>CaughtBy.txt</c> records a seed that detected each bug before. If that seed is
/// stale, the test searches for another, and reports the search time. LOGCLUSTER_UPDATE_SNAPSHOTS=1 records the new seed.
/// </summary>
internal static class BugHunt
{
    private const int SeedsMax = 1_000;

    private static readonly Lock WriteLock = new();
    private static readonly string File = Path.Combine(Path.GetDirectoryName(Here())!, "CaughtBy.txt");
    private static readonly SortedDictionary<string, int> Known = Read();

    /// <summary>Returns the injected bugs of a scenario that this run replays.</summary>
    public static TheoryData<string> BugsOf(string scenario) => [.. Rotation.Select(Scenario.Find(scenario)!.Bugs)];

    /// <summary>Asserts that some seed has a violation with the bug, and none without it.</summary>
    /// <param name="runWithout">The control run, for a bug that also selects a fault plan. The default is the ordinary scenario.</param>
    public static void Catch(string scenario, string bug, ITestOutputHelper output, Func<int, SimulationResult>? runWithout = null)
    {
        var name = $"{scenario}/{bug}";
        if (Known.TryGetValue(name, out var known) && Catches(known))
            return;
        var clock = Stopwatch.StartNew();
        var found = Enumerable.Range(1, SeedsMax).FirstOrDefault(Catches);
        Assert.True(found > 0, $"{name} was not caught within {SeedsMax} seeds");
        // tests/setup/count prints the lines that begin with NOTE.
        output.WriteLine($"NOTE CaughtBy.txt is stale: replace the line with \"{name} {found}\" to save {clock.Elapsed.TotalSeconds:F0} s");
        Remember(name, found);

        bool Catches(int seed)
        {
            if (Scenario.Find(scenario)!.Run(seed, bug, false).Violation is not { } violation)
                return false;
            output.WriteLine($"{name}, seed {seed}: {violation}");
            return (runWithout?.Invoke(seed) ?? CleanRuns.Of(scenario, seed)).Violation is null;
        }
    }

    private static SortedDictionary<string, int> Read() =>
        new(
            System
                .IO.File.ReadLines(File)
                .Select(line => line.Split(' '))
                .ToDictionary(words => words[0], words => int.Parse(words[1], CultureInfo.InvariantCulture)),
            StringComparer.Ordinal
        );

    private static void Remember(string bug, int seed)
    {
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") != "1")
            return;
        lock (WriteLock)
        {
            var seeds = Read();
            seeds[bug] = seed;
            System.IO.File.WriteAllLines(File, seeds.Select(one => $"{one.Key} {one.Value}"));
        }
    }

    private static string Here([CallerFilePath] string here = "") => here;
}
