using System.Globalization;
using ScottPlot;

namespace LogCluster.LoadGenerator.Workloads;

/// <summary>
/// Draws the latencies of a workload by percentile, as an SVG file. Both axes are logarithmic, so that the slowest records are visible.
/// </summary>
internal static class LatencyPlot
{
    private static readonly double[] Shares = [0.5, 0.75, 0.9, 0.95, 0.98, 0.99, 0.995, 0.998, 0.999, 0.9995, 0.9998, 0.9999];
    private static readonly double[] LabelledShares = [0.5, 0.9, 0.99, 0.999, 0.9999];
    private static readonly double[] LabelledMilliseconds = [0.1, 1, 10, 100, 1_000, 10_000];

    /// <param name="rounds">The rounds of each cluster, by its name.</param>
    public static void Save(Workload workload, Dictionary<string, List<WorkloadFigures>> rounds, string directory)
    {
        using var plot = new Plot();

        var colors = new[] { Colors.SeaGreen, Colors.DarkOrange };
        foreach (var ((cluster, figures), color) in rounds.Zip(colors))
        {
            Add(plot, $"{cluster}, end to end", Latencies.Of(figures.Select(round => round.EndToEnd)), color, LinePattern.Solid);
            Add(plot, $"{cluster}, acknowledged", Latencies.Of(figures.Select(round => round.Acknowledged)), color, LinePattern.Dotted);
        }

        plot.Title(workload.Name);
        plot.XLabel("share of the records, %");
        plot.YLabel("latency, ms");
        plot.Axes.Bottom.SetTicks([.. LabelledShares.Select(Position)], [.. LabelledShares.Select(share => Text(share * 100))]);
        plot.Axes.Left.SetTicks([.. LabelledMilliseconds.Select(Math.Log10)], [.. LabelledMilliseconds.Select(Text)]);
        // The lines rise to the right.
        plot.ShowLegend(Alignment.LowerRight);
        PlotFile.Save(plot, Path.Combine(directory, $"{workload.Name}.svg"));
    }

    private static void Add(Plot plot, string name, Latencies latencies, Color color, LinePattern pattern)
    {
        var line = plot.Add.ScatterLine(
            Shares.Select(Position).ToArray(),
            Shares.Select(share => Math.Log10(latencies.At(share))).ToArray(),
            color
        );
        (line.LegendText, line.LinePattern, line.LineWidth) = (name, pattern, 2);
    }

    /// <summary>90 %, 99 % and 99.9 % have the same distances.</summary>
    private static double Position(double share) => -Math.Log10(1 - share);

    private static string Text(double number) => Math.Round(number, 2).ToString(CultureInfo.InvariantCulture);
}
