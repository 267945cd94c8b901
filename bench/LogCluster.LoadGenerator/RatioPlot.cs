using System.Globalization;
using ScottPlot;

namespace LogCluster.LoadGenerator;

/// <summary>Draws the first table of RESULTS.md as bars. Its columns are the measure, ours, Kafka's, RabbitMQ's, and the ratio.</summary>
internal static class RatioPlot
{
    public static int Save()
    {
        const int HeadLines = 2;
        var rows = File.ReadLines("bench/RESULTS.md")
            .SkipWhile(line => !line.StartsWith('|'))
            .TakeWhile(line => line.StartsWith('|'))
            .Skip(HeadLines)
            .Select(line => line.Trim('|').Split('|', StringSplitOptions.TrimEntries))
            .Reverse()
            .Index()
            .ToList();
        using var plot = new Plot();
        foreach (var (peer, column, color) in new[] { ("Kafka", 2, Colors.SeaGreen), ("RabbitMQ", 3, Colors.SteelBlue) })
        {
            var beside = rows.FindAll(row => row.Item[column].Length > 0);
            var bars = plot.Add.Bars(
                beside.Select(row => (double)row.Index).ToArray(),
                beside.Select(row => double.Parse(row.Item[4], CultureInfo.InvariantCulture)).ToArray()
            );
            (bars.Horizontal, bars.Color, bars.LegendText) = (true, color, $"of {peer}");
        }

        plot.Add.VerticalLine(1, color: Colors.DarkOrange);
        plot.Axes.Left.SetTicks([.. rows.Select(row => (double)row.Index)], [.. rows.Select(row => row.Item[0])]);
        plot.Axes.Margins(left: 0, right: 0.05, bottom: 0.02, top: 0.02);
        plot.XLabel("LogCluster's share; less is better");
        plot.ShowLegend(Alignment.UpperRight);
        PlotFile.Save(plot, "bench/plots/ratios.svg");
        return 0;
    }
}
