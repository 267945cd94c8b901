using System.Collections.Concurrent;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Tests;

/// <summary>
/// Caches the runs without an injected bug. A seed is deterministic, so sweeps, replay tests and the control runs of injected bugs can
/// share its result. Thread-safe.
/// </summary>
internal static class CleanRuns
{
    private static readonly ConcurrentDictionary<(string Scenario, int Seed), Lazy<SimulationResult>> Results = new();

    public static SimulationResult Of(string scenario, int seed) =>
        Results.GetOrAdd((scenario, seed), key => new(() => Scenario.Find(key.Scenario)!.Run(key.Seed, null, false))).Value;

    /// <summary>Runs the first seeds of a scenario, and asserts that none has a violation.</summary>
    public static List<SimulationResult> Sweep(string scenario, int seedCount)
    {
        var runs = Enumerable.Range(1, seedCount).Select(seed => Of(scenario, seed)).ToList();
        var violations = runs.Where(run => run.Violation is not null).Select(run => $"seed {run.Seed}: {run.Violation}").ToList();
        Assert.True(violations.Count == 0, string.Join('\n', violations));
        return runs;
    }

    /// <summary>Runs a seed again, and asserts that its trace is identical.</summary>
    public static void AssertReplays(string scenario, int seed) =>
        Assert.Equal(Of(scenario, seed).TraceHash, Scenario.Find(scenario)!.Run(seed, null, true).TraceHash);
}
