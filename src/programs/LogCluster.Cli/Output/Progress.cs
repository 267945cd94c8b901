using System.Diagnostics;
using System.Globalization;

namespace LogCluster.Cli.Output;

/// <summary>
/// Shows the progress of a long command on stderr, but only on a terminal and only after a second. Disposing clears the line. <see
/// cref="Add"/> may be called from any thread.
/// </summary>
internal sealed class Progress : IDisposable
{
    private static readonly TimeSpan Delay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    private readonly string _unit;
    private readonly long? _total;
    private readonly long _started = Stopwatch.GetTimestamp();
    private readonly Timer? _timer;
    private long _count;
    private bool _shown;

    private Progress(string unit, long? total)
    {
        _unit = unit;
        _total = total;
        if (!Console.IsErrorRedirected)
            _timer = new Timer(_ => Show(), null, Delay, Interval);
    }

    /// <summary>Starts to show a count. <paramref name="total"/> is its final value, if that is known.</summary>
    public static Progress Start(string unit, long? total = null) => new(unit, total);

    public void Add(long count) => Interlocked.Add(ref _count, count);

    private void Show()
    {
        _shown = true;
        var count = Interlocked.Read(ref _count);
        var rate = count / Math.Max(Stopwatch.GetElapsedTime(_started).TotalSeconds, 0.001);
        var share = _total is > 0
            ? string.Create(CultureInfo.InvariantCulture, $" of {_total:N0} ({100.0 * count / _total.Value:0} %)")
            : "";
        Console.Error.Write(string.Create(CultureInfo.InvariantCulture, $"\r\u001b[K{count:N0}{share} {_unit}, {rate:N0}/s"));
    }

    public void Dispose()
    {
        _timer?.Dispose();
        if (_shown)
            Console.Error.Write("\r\u001b[K");
    }
}
