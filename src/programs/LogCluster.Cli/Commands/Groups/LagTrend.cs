using System.Diagnostics;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary>Compares consecutive lag samples to show how fast groups read and whether they catch up. Used by one watch.</summary>
internal sealed class LagTrend
{
    public static readonly string[] Columns = ["readPerSecond|read/s", "writtenPerSecond|written/s", "trend"];

    private readonly SortedDictionary<string, (long Position, long End, long Time, long? ResetAtMs)> _before = new(StringComparer.Ordinal);

    /// <summary>
    /// Records a sample, and returns the values of the trend columns. They are null for the first sample, and after an offset reset, which
    /// is not consumption.
    /// </summary>
    /// <param name="key">Names the group or partition.</param>
    /// <param name="lags">The partitions whose sum is shown.</param>
    public object?[] Update(string key, List<PartitionLag> lags, long? resetAtMs)
    {
        if (lags.Exists(one => one.Records is null))
            return [null, null, null];
        var now = (
            Position: lags.Sum(one => one.Progress ?? 0),
            End: lags.Sum(one => one.EndOffset ?? 0),
            Time: Stopwatch.GetTimestamp(),
            ResetAtMs: resetAtMs
        );
        var isKnown = _before.TryGetValue(key, out var before);
        _before[key] = now;
        if (!isKnown || before.ResetAtMs != resetAtMs)
            return [null, null, null];
        var seconds = Math.Max(Stopwatch.GetElapsedTime(before.Time, now.Time).TotalSeconds, 1e-3);
        var read = (now.Position - before.Position) / seconds;
        var written = (now.End - before.End) / seconds;
        return [Math.Round(read, 1), Math.Round(written, 1), Describe(lags.Sum(one => one.Records ?? 0), read, written)];
    }

    private static Shown Describe(long lag, double read, double written)
    {
        if (lag == 0)
            return new Shown("caught up", Tone: Tone.Good);
        if (read > written)
            return new Shown($"shrinking, {Units.Duration(lag / (read - written))} left", Tone: Tone.Good);
        return read < written
            ? new Shown("growing", Tone: Tone.Bad)
            : new Shown(read > 0 ? "steady" : "standing still", Tone: Tone.Warning);
    }
}
