using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Logging;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Partitions;

/// <summary>
/// Logs when the disk of a log directory is full, and when it accepts records again. <see cref="OnFull"/> may be called from any thread and
/// within locks; started and stopped once.
/// </summary>
public sealed partial class DirectorySpace(TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// How long a directory must have no rejected write before it counts as recovered. Free space alone is insufficient, because a disk
    /// quota may be exhausted.
    /// </summary>
    private static readonly TimeSpan QuietMin = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private readonly List<FullDirectory> _full = [];
    private readonly AsyncSignal _wakes = new(time);

    /// <summary>The directories whose disk is full now.</summary>
    public IReadOnlyList<string> Full
    {
        get
        {
            lock (_lock)
                return [.. _full.Select(full => full.Directory.Path)];
        }
    }

    /// <summary>Records that a write to the directory failed because its disk is full.</summary>
    public void OnFull(LogDirectory directory)
    {
        lock (_lock)
        {
            var now = time.GetTimestamp();
            if (_full.Find(known => known.Directory == directory) is { } known)
            {
                known.LastAt = now;
                return;
            }

            _full.Add(new FullDirectory(directory, now) { LastAt = now });
        }

        _wakes.Set();
    }

    /// <summary>Monitors full directories until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync()
    {
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            foreach (var full in Known())
                Check(full);
            await _wakes.WaitAsync(wakes, Full.Count > 0 ? CheckInterval : Timeout.InfiniteTimeSpan);
        }
    }

    public void Stop() => _wakes.Close();

    private List<FullDirectory> Known()
    {
        lock (_lock)
            return [.. _full];
    }

    private void Check(FullDirectory full)
    {
        if (!full.IsLogged)
            LogDirectoryFull(full.Directory.Path);
        full.IsLogged = true;
        lock (_lock)
        {
            if (time.GetElapsedTime(full.LastAt) < QuietMin || !full.Directory.HasFreeSpace)
                return;
            _full.Remove(full);
        }

        LogDirectoryHasSpace(full.Directory.Path, new Duration(time.GetElapsedTime(full.Since)));
    }

    private sealed class FullDirectory(LogDirectory directory, long since)
    {
        public LogDirectory Directory => directory;

        public long Since => since;

        /// <summary>The last time that the disk refused a change.</summary>
        public long LastAt { get; set; }

        public bool IsLogged { get; set; }
    }

    [LoggerMessage(
        EventId = EventIds.DirectoryFull,
        Level = LogLevel.Error,
        Message = "The disk of {Directory} is full: its partitions reject writes, and fail over to other replicas, if any"
    )]
    private partial void LogDirectoryFull(string directory);

    [LoggerMessage(
        EventId = EventIds.DirectoryHasSpace,
        Level = LogLevel.Information,
        Message = "The disk of {Directory} has space again after {Duration}"
    )]
    private partial void LogDirectoryHasSpace(string directory, Duration duration);
}
