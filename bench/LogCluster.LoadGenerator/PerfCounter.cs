using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>Counts one event of perf-stat(1), such as <c>instructions</c>, in all threads of a process, including kernel mode.</summary>
/// <param name="Problem">Why this machine cannot count the event, as a sentence; null if it can.</param>
internal sealed record PerfCounter(string Event, string? Problem)
{
    /// <summary>Checks whether this machine can count the event.</summary>
    public static async Task<PerfCounter> OpenAsync(string name)
    {
        try
        {
            var count = ParseCount(await Stat(name, "true").OutputAsync(), name);
            return new(
                name,
                double.IsNaN(count) ? "this machine has no such counter. Virtual machines often hide hardware counters." : null
            );
        }
        catch (InvalidOperationException)
        {
            return new(name, "install perf (Debian: linux-perf), and run as root.");
        }
    }

    /// <summary>Returns the number of events for each operation of a workload; NaN if the event is unavailable.</summary>
    /// <param name="run">Runs the workload, and returns its number of operations.</param>
    public async Task<double> CountPerOperationAsync(int processId, Func<Task<int>> run)
    {
        if (Problem is not null)
            return double.NaN;
        var (started, operations, report) = (new TaskCompletionSource(), 0, "");
        // Perf starts the command once it is counting, and stops when the command has read all its input.
        await Stat(Event, $"--pid={processId}", "sh", "-c", "echo; cat")
            .RunAsync(
                async _ =>
                {
                    await started.Task;
                    operations = await run();
                },
                async output =>
                {
                    using var reader = new StreamReader(output);
                    await reader.ReadLineAsync();
                    started.SetResult();
                    report = await reader.ReadToEndAsync();
                }
            );
        return ParseCount(report, Event) / operations;
    }

    private static Tool Stat(string name, params string[] args) =>
        new("perf", ["stat", "--field-separator=,", "--log-fd=1", $"--event={name}", .. args]);

    /// <summary>Adds up the lines of an event, because a processor with two kinds of core has one for each. NaN without a count.</summary>
    private static double ParseCount(string report, string name) =>
        report
            .Split('\n')
            .Where(line => line.Contains(name, StringComparison.Ordinal) && char.IsAsciiDigit(line[0]))
            .Select(line => double.Parse(line.Split(',')[0], CultureInfo.InvariantCulture))
            .DefaultIfEmpty(double.NaN)
            .Sum();
}
