using System.Globalization;
using System.Runtime.InteropServices;

namespace LogCluster.Storage;

/// <summary>
/// Knows when a log's records were first appended, which retention requires besides their timestamps. Thread-safe.
/// <para>
/// A segment's modification time gives that time, until the segment is copied or rewritten. Each copy would then restart the retention
/// period, and repeated copies would retain records forever. So code that copies or rewrites a log first stores the source's times as
/// <em>bounds</em>, in the file <c>append-times</c>. A lost file extends retention by at most one period. A bound that is too early, as
/// after an unclean election, leaves the decision to the record timestamps, as in Kafka.
/// </para>
/// </summary>
public sealed class AppendTimes
{
    public const string FileName = "append-times";

    /// <summary>The largest error that is not worth a file write. Replicas that are in sync therefore store no bounds.</summary>
    private const long ToleranceMs = 600_000;

    /// <summary>Limits the file and the description of a log. Beyond it, neighbouring segments share the later bound.</summary>
    private const int BoundsMax = 256;

    private readonly LocalLog _log;

    /// <summary>Ascending by offset and time; null until the file is read. Guarded by the log's lock.</summary>
    private List<AppendBound>? _bounds;

    internal AppendTimes(LocalLog log) => _log = log;

    private string FilePath => Path.Combine(_log.Files.Directory, FileName);

    private List<AppendBound> Bounds => _bounds ??= [.. (_log.Files.Disk.TryReadHint(FilePath) ?? "").Split('\n').SelectMany(Parse)];

    /// <summary>Returns the bounds that a copy of this log must adopt, for the records from this offset on.</summary>
    public List<AppendBound> Describe(long fromOffset, long wallClockMs)
    {
        lock (_log.Sync)
            return Merge(OfSegments().Where(bound => wallClockMs - bound.TimeMs > ToleranceMs), fromOffset);
    }

    /// <summary>Stores the bounds of the log that this log copies. Throws <see cref="IOException"/>.</summary>
    public void Adopt(IEnumerable<AppendBound> bounds) => Store(bounds, isRequired: ImprovesOnSegments);

    private void Store(IEnumerable<AppendBound> bounds, Func<AppendBound, bool> isRequired)
    {
        lock (_log.Sync)
        {
            var merged = Merge(bounds, _log.View.LogStartOffset);
            if (!_log.IsUsable || !merged.Except(Bounds).Any(isRequired))
                return;
            var lines = merged.Select(bound => string.Create(CultureInfo.InvariantCulture, $"{bound.EndOffset} {bound.TimeMs}\n"));
            _log.Files.Disk.ReplaceText(FilePath, string.Concat(lines), durable: false);
            _bounds = merged;
        }
    }

    /// <summary>Stores the current times before segments are rewritten. Throws <see cref="IOException"/>.</summary>
    public void Preserve(long wallClockMs)
    {
        if (_log.Config.ExpiresByAppendTime)
            Store(Describe(_log.View.LogStartOffset, wallClockMs), isRequired: _ => true);
    }

    /// <summary>
    /// Bounds the appends of a clock that was ahead by the current time, which the caller must trust. Throws <see cref="IOException"/>.
    /// </summary>
    public void CorrectFuture(long wallClockMs)
    {
        var view = _log.View;
        if (_log.Config.ExpiresByAppendTime && LastOf(view, 0) - wallClockMs > ToleranceMs)
            Store([new(view.LogEndOffset, wallClockMs)], isRequired: _ => true);
    }

    /// <summary>Corrects the times of the segments that were modified while the clock was behind. Call it after opening the log.</summary>
    public void CorrectPast(SlowClock clock)
    {
        lock (_log.Sync)
        {
            foreach (var segment in _log.View.Segments.Where(one => one.LastAppendMs >= clock.FromMs && one.LastAppendMs < clock.ToMs))
                segment.LastAppendMs = Math.Max(segment.LastAppendMs, clock.TrueMs);
        }
    }

    /// <summary>Returns the time at which the last record of a segment was first appended, or a later time.</summary>
    internal long LastOf(LogView view, int index)
    {
        var (endOffset, modifiedMs) = (view.EndOffsetOf(index), view.Segments[index].LastAppendMs);
        lock (_log.Sync)
        {
            var covering = Bounds.FindIndex(bound => bound.EndOffset >= endOffset);
            return covering < 0 ? modifiedMs : Math.Min(modifiedMs, Bounds[covering].TimeMs);
        }
    }

    private bool ImprovesOnSegments(AppendBound bound) =>
        bound.EndOffset > _log.View.LogEndOffset
        || LastOf(_log.View, Math.Max(0, _log.View.IndexOf(bound.EndOffset - 1))) - bound.TimeMs > ToleranceMs;

    private IEnumerable<AppendBound> OfSegments()
    {
        var (view, latestMs) = (_log.View, long.MinValue);
        for (var index = 0; index < view.Segments.Length; index++)
        {
            // A bound covers all earlier offsets too, so a clock that was behind must not lower it.
            latestMs = Math.Max(latestMs, LastOf(view, index));
            if (view.SizeOf(index) > 0)
                yield return new(view.EndOffsetOf(index), latestMs);
        }
    }

    /// <summary>Adds the stored bounds, and omits each bound that a later offset with the same or an earlier time implies.</summary>
    private List<AppendBound> Merge(IEnumerable<AppendBound> others, long fromOffset)
    {
        var merged = new List<AppendBound>();
        var all = Bounds.Concat(others).Where(bound => bound.EndOffset > fromOffset);
        foreach (var bound in all.OrderByDescending(bound => bound.EndOffset).ThenBy(bound => bound.TimeMs))
        {
            if (merged is [] || bound.TimeMs < merged[^1].TimeMs)
                merged.Add(bound);
        }

        var stride = (merged.Count / BoundsMax) + 1;
        return [.. merged.Where((_, index) => index % stride == 0).Reverse()];
    }

    private static IEnumerable<AppendBound> Parse(string line) =>
        line.Split(' ') is [var offset, var time]
        && long.TryParse(offset, CultureInfo.InvariantCulture, out var endOffset)
        && long.TryParse(time, CultureInfo.InvariantCulture, out var timeMs)
            ? [new(endOffset, timeMs)]
            : [];
}

/// <summary>States that all records below an offset were first appended at or before a wall clock time.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct AppendBound(long EndOffset, long TimeMs);

/// <summary>The range of times that a clock showed while it was behind, and the true time when it last was. The default is empty.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct SlowClock(long FromMs, long ToMs, long TrueMs);
