using System.Diagnostics;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Groups;

/// <summary>Compares consecutive lag samples to show how fast groups read and whether they catch up. Used by one watch.</summary>
internal sealed class LagTrend
{
    public static readonly string[] Columns = ["readPerSecond|read/s", "writtenPerSecond|written/s", "trend"];

    private readonly SortedDictionary<string, (long Position, long End, long Time)> _before = new(StringComparer.Ordinal);

    /// <summary>Records a sample, and returns the values of the trend columns, which are null for the first sample.</summary>
    /// <param name="key">Names the group or partition.</param>
    /// <param name="lag">The number of unread records before <paramref name="end"/>; null if unknown.</param>
    public object?[] Update(string key, long? lag, long? end)
    {
        if (lag is null || end is null)
            return [null, null, null];
        var now = (Position: end.Value - lag.Value, End: end.Value, Time: Stopwatch.GetTimestamp());
        var isKnown = _before.TryGetValue(key, out var before);
        _before[key] = now;
        if (!isKnown)
            return [null, null, null];
        var seconds = Math.Max(Stopwatch.GetElapsedTime(before.Time, now.Time).TotalSeconds, 1e-3);
        var read = (now.Position - before.Position) / seconds;
        var written = (now.End - before.End) / seconds;
        return [Math.Round(read, 1), Math.Round(written, 1), Describe(lag.Value, read, written)];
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
