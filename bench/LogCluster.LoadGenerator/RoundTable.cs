using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>A Markdown table with the median and the range of all rounds, and the ratio of the medians.</summary>
internal sealed class RoundTable<TFigures>(params (string Title, string Format, Func<TFigures, double> Of)[] columns)
{
    /// <param name="rounds">The rounds of each cluster, by its name.</param>
    public IEnumerable<string> Rows(string workload, Dictionary<string, List<TFigures>> rounds)
    {
        foreach (var (cluster, figures) in rounds)
            yield return Row(
                workload,
                cluster,
                columns.Select(column => MedianAndRange([.. figures.Select(column.Of).Order()], column.Format))
            );
        if (rounds.Values.ToList() is [var own, var other])
            yield return Row("", "ratio", columns.Select(column => Ratio(Median(own, column.Of) / Median(other, column.Of))));
    }

    public IEnumerable<string> Head =>
        [Row("workload", "broker", columns.Select(column => column.Title)), $"|---|---|{string.Concat(columns.Select(_ => "---|"))}"];

    private static string Row(string workload, string cluster, IEnumerable<string> cells) =>
        $"| {workload} | {cluster} | {string.Join(" | ", cells)} |";

    private static double Median(List<TFigures> rounds, Func<TFigures, double> of) => rounds.Select(of).Order().ElementAt(rounds.Count / 2);

    private static string MedianAndRange(List<double> sorted, string format)
    {
        string In(double value) => value.ToString(format, CultureInfo.InvariantCulture);
        return double.IsNaN(sorted[0]) ? "" : $"{In(sorted[sorted.Count / 2])} ({In(sorted[0])} to {In(sorted[^1])})";
    }

    private static string Ratio(double ratio) =>
        double.IsFinite(ratio) ? string.Create(CultureInfo.InvariantCulture, $"**{ratio:F2}**") : "";
}
