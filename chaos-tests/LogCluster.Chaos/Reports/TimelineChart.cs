using System.Globalization;
using System.Net;
using System.Text;
using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Reports;

/// <summary>
/// Draws a trial as SVG: time from left to right, faults as bands, and a row for each client with its successes, latencies and waits.
/// </summary>
internal sealed class TimelineChart
{
    private const int BucketMs = 500;
    private const int LabelWidth = 130;
    private const int PlotWidth = 760;
    private const int RowHeight = 30;
    private const int RowGap = 6;

    /// <summary>The names of faults that follow each other closely stand below each other.</summary>
    private const int FaultLines = 4;

    private const int FaultLineHeight = 12;
    private const int TickMs = 10_000;
    private const int ShownWaitMs = 1_000;
    private const double LatencyMsMax = 30_000;

    private readonly StringBuilder _svg = new();
    private readonly long _startMs;
    private readonly long _endMs;
    private int _top = (FaultLines * FaultLineHeight) + RowGap;

    private TimelineChart(long startMs, long endMs) => (_startMs, _endMs) = (startMs, endMs);

    public static string Draw(History history)
    {
        var times = history
            .Of<Produced>()
            .Select(produced => produced.EndMs)
            .Concat(history.Of<RecordRead>().Select(read => read.AtMs))
            .ToList();
        if (times.Count == 0)
            return "";
        var chart = new TimelineChart(times.Min(), times.Max() + 1);
        var waits = Availability
            .Silences(history)
            .Where(silence => silence.Ms > ShownWaitMs)
            .ToLookup(silence => silence.Client, StringComparer.Ordinal);
        foreach (
            var client in history
                .Of<Produced>()
                .Where(produced => produced.Outcome == Outcome.Ok)
                .GroupBy(produced => produced.Client, StringComparer.Ordinal)
        )
            chart.AddRow(client.Key, client.Select(produced => (produced.EndMs, produced.EndMs - produced.StartMs)), waits[client.Key]);
        foreach (var reader in history.Of<RecordRead>().GroupBy(read => read.Reader, StringComparer.Ordinal))
            chart.AddRow(reader.Key, reader.Select(read => (read.AtMs, 0L)), waits[reader.Key]);
        return chart.Complete(history.Of<FaultInjected>());
    }

    private double X(long timeMs) =>
        LabelWidth + (PlotWidth * (double)(Math.Clamp(timeMs, _startMs, _endMs) - _startMs) / (_endMs - _startMs));

    private void AddRow(string name, IEnumerable<(long AtMs, long LatencyMs)> successes, IEnumerable<Silence> waits)
    {
        var bottom = _top + RowHeight;
        Text($"<text x='0' y='{bottom - 10}'>{WebUtility.HtmlEncode(name)}</text>");
        // A client waits for several partitions at once, but the row shows each moment once.
        var drawnToMs = 0L;
        foreach (var wait in waits.OrderBy(wait => wait.StartMs).Where(wait => wait.EndMs > drawnToMs))
        {
            var fromX = X(Math.Max(wait.StartMs, drawnToMs));
            Text($"<rect x='{fromX:F1}' y='{_top}' width='{X(wait.EndMs) - fromX:F1}' height='{RowHeight}' fill='#c62f2f' opacity='.45'/>");
            drawnToMs = wait.EndMs;
        }

        var buckets = successes.GroupBy(success => (success.AtMs - _startMs) / BucketMs).OrderBy(bucket => bucket.Key).ToList();
        var most = buckets.Max(bucket => bucket.Count());
        Text($"<path stroke='#5b8def' stroke-width='{(double)PlotWidth * BucketMs / (_endMs - _startMs) * 0.8:F1}' d='");
        foreach (var bucket in buckets)
            Text($"M{Middle(bucket.Key):F1},{bottom}V{bottom - ((double)RowHeight * bucket.Count() / most):F1}");
        Text($"'/><polyline fill='none' stroke='#333' points='");
        foreach (var bucket in buckets.Where(bucket => bucket.Any(success => success.LatencyMs > 0)))
        {
            var latency = Math.Log(Math.Max(1, bucket.Max(success => success.LatencyMs))) / Math.Log(LatencyMsMax);
            Text($"{Middle(bucket.Key):F1},{bottom - (RowHeight * Math.Min(1, latency)):F1} ");
        }

        Text($"'/>");
        _top += RowHeight + RowGap;
    }

    private double Middle(long bucket) => X(_startMs + (bucket * BucketMs) + (BucketMs / 2));

    private string Complete(IEnumerable<FaultInjected> faults)
    {
        var rows = _svg.ToString();
        _svg.Clear();
        foreach (var (index, fault) in faults.Index())
        {
            var y = (index % FaultLines * FaultLineHeight) + FaultLineHeight;
            var width = Math.Max(2, X(fault.EndMs) - X(fault.StartMs));
            Text($"<rect x='{X(fault.StartMs):F1}' y='{y}' width='{width:F1}' height='{_top - y}' fill='#f2b84b' opacity='.35'/>");
            Text(
                $"<text x='{X(fault.StartMs):F1}' y='{y - 2}' font-size='9'>{WebUtility.HtmlEncode($"{fault.Name} {fault.Target}")}</text>"
            );
        }

        for (var tickMs = 0; tickMs < _endMs - _startMs; tickMs += TickMs)
            Text($"<text x='{X(_startMs + tickMs):F1}' y='{_top + 10}' font-size='10' fill='#667'>{tickMs / 1000} s</text>");
        return $"<svg viewBox='0 0 {LabelWidth + PlotWidth + 10} {_top + 16}' font-family='system-ui, "
            + $"sans-serif' font-size='12'>{_svg}{rows}</svg>";
    }

    private void Text(FormattableString text) => _svg.Append(text.ToString(CultureInfo.InvariantCulture));
}
