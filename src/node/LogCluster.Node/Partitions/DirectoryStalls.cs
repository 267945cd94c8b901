using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Logging;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Detects when a disk stalls, meaning that it neither fails nor responds (<c>log.dir.failure.timeout.ms</c>), and when it recovers. It
/// takes no log or partition locks, because the blocked threads hold them. Started and stopped once.
/// </summary>
public sealed partial class DirectoryStalls(LogDirectorySet directories, TimeSpan limit, TimeProvider time, ILogger logger)
{
    private const int LooksPerLimit = 10;

    private static readonly TimeSpan IntervalMin = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan IntervalMax = TimeSpan.FromMinutes(1);

    private readonly AsyncSignal _stop = new(time);
    private volatile string[] _stalled = [];

    /// <summary>An error message for each stalled log directory. Thread-safe.</summary>
    public IEnumerable<string> Reasons =>
        _stalled.Select(path => $"The disk of {path} has not responded for {new Duration(limit)} (log.dir.failure.timeout.ms).");

    /// <summary>Checks the directories periodically until <see cref="Stop"/> is called.</summary>
    /// <param name="looked">Called after each check, with whether any disk is stalled. It must not block on disk I/O.</param>
    public async Task RunAsync(Action<bool> looked)
    {
        var interval = TimeSpan.FromTicks(Math.Clamp(limit.Ticks / LooksPerLimit, IntervalMin.Ticks, IntervalMax.Ticks));
        while (await _stop.DelayAsync(interval) == WaitOutcome.TimedOut)
        {
            string[] stalled =
            [
                .. directories.All.Where(directory => directory.IsStalled(interval, limit)).Select(directory => directory.Path),
            ];
            foreach (var path in stalled.Except(_stalled, StringComparer.Ordinal))
                LogDirectoryStalled(path, new Duration(limit));
            foreach (var path in _stalled.Except(stalled, StringComparer.Ordinal))
                LogDirectoryAnswers(path);
            _stalled = stalled;
            looked(stalled.Length > 0);
        }
    }

    public void Stop() => _stop.Close();

    [LoggerMessage(
        EventId = EventIds.DirectoryStalled,
        Level = LogLevel.Error,
        Message = "The disk of {Directory} has not responded for {Duration} (log.dir.failure.timeout.ms). "
            + "Other nodes, if any, take over until it does"
    )]
    private partial void LogDirectoryStalled(string directory, Duration duration);

    [LoggerMessage(EventId = EventIds.DirectoryAnswers, Level = LogLevel.Information, Message = "The disk of {Directory} responds again")]
    private partial void LogDirectoryAnswers(string directory);
}
