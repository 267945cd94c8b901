using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Runner;

/// <summary>Injects every bug of a scenario, and counts the seeds until one catches it.</summary>
internal static class BugSweep
{
    private const int SeedsMax = 1_000;

    public static int Run(Scenario scenario)
    {
        var missed = 0;
        Parallel.ForEach(scenario.Bugs, new ParallelOptions { MaxDegreeOfParallelism = Environment.ProcessorCount }, bug =>
        {
            var result = Enumerable
                .Range(1, SeedsMax)
                .Select(seed => scenario.Run(seed, bug, false))
                .FirstOrDefault(run => run.Violation is not null);
            if (result is null)
                Interlocked.Increment(ref missed);
            Console.WriteLine(
                result is null
                    ? $"{bug}: NOT CAUGHT within {SeedsMax} seeds"
                    : $"{bug}: caught by seed {result.Seed}: {result.Violation!.Split('\n')[0]}"
            );
        });
        return missed == 0 ? 0 : 1;
    }
}
