using System.Globalization;

namespace LogCluster.LoadGenerator.Workloads;

/// <summary>Which workloads run, and how.</summary>
/// <param name="Nodes">One or three.</param>
internal sealed record WorkloadOptions(Workload[] Workloads, int Rounds, TimeSpan Time, int Nodes)
{
    /// <summary>
    /// Runs each workload at this percentage of the other cluster's highest rate. With null, each workload keeps its own rate.
    /// </summary>
    public int? Percent { get; init; }

    private static readonly WorkloadOptions Default = new(
        [.. Workload.All.Where(workload => Workload.Short.Contains(workload.Name))],
        3,
        TimeSpan.FromSeconds(12),
        1
    );

    /// <param name="args">Names with commas between, or <c>all</c>, and options with their values.</param>
    public static WorkloadOptions Parse(string[] args)
    {
        var options = Default;
        if (args is [var names, ..] && !names.StartsWith("--", StringComparison.Ordinal))
        {
            options = options with { Workloads = names == "all" ? Workload.All : [.. names.Split(',').Select(Workload.Find)] };
            args = args[1..];
        }

        foreach (var pair in args.Chunk(2))
        {
            var value =
                pair.Length == 2
                    ? int.Parse(pair[1], CultureInfo.InvariantCulture)
                    : throw new ArgumentException($"{pair[0]} needs a value.");
            options = pair[0] switch
            {
                "--rounds" => options with { Rounds = value },
                "--seconds" => options with { Time = TimeSpan.FromSeconds(value) },
                "--nodes" => options with { Nodes = value },
                "--percent" => options with { Percent = value },
                "--rate" => options with
                {
                    Workloads = [.. options.Workloads.Select(workload => workload with { RecordsPerSecond = value })],
                },
                _ => throw new ArgumentException($"Unknown option {pair[0]}."),
            };
        }

        return options;
    }
}
