using ScottPlot;

namespace LogCluster.LoadGenerator;

/// <summary>Saves plots as SVG files of one size and font.</summary>
internal static class PlotFile
{
    private const int Width = 720;
    private const int Height = 400;
    private const string Font = "DejaVu Sans";

    public static void Save(Plot plot, string path)
    {
        plot.Font.Set(Font);

        // Verdana has the same widths, where the reader lacks the font.
        var svg = plot.GetSvgXml(Width, Height).Replace($"\"{Font}\"", $"\"{Font}, Verdana, sans-serif\"", StringComparison.Ordinal);
        File.WriteAllText(path, svg);
    }
}
