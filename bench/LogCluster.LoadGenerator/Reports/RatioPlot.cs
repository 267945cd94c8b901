using ScottPlot;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Draws the ratios to a peer as bars on a logarithmic axis. A bar to the right always means that LogCluster is better.</summary>
internal static class RatioPlot
{
    public static void Save(List<Row> rows, string peer, string path)
    {
        double[] positions = [.. rows.Select((_, index) => (double)-index)];
        var exponents = rows.ConvertAll(row => Math.Log2(row.Target.IsLowerBetter ? 1 / row.Result : row.Result));
        using var plot = new Plot();
        var bars = plot.Add.Bars(positions, exponents.ToArray());
        bars.Horizontal = true;
        foreach (var bar in bars.Bars)
            bar.FillColor = bar.Value < 0 ? Colors.DarkOrange : Colors.SeaGreen;

        var (least, most) = (Math.Min(-1, (int)Math.Floor(exponents.Min())), Math.Max(1, (int)Math.Ceiling(exponents.Max())));
        var ticks = Enumerable.Range(least, most - least + 1).ToList();
        plot.Axes.Bottom.SetTicks([.. ticks.Select(tick => (double)tick)], [.. ticks.Select(tick => $"{1L << Math.Abs(tick)}×")]);
        plot.Axes.Left.SetTicks(positions, [.. rows.Select(row => row.Name)]);
        plot.Axes.SetLimits(least - 0.2, most + 0.2, positions[^1] - 0.6, 0.6);
        plot.Add.VerticalLine(0, width: 1, Colors.Black);
        plot.XLabel($"orange: {peer} is better; green: LogCluster");
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        PlotFile.Save(plot, path);
    }
}
