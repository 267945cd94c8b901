using System.Globalization;

namespace LogCluster.Storage.Journals;

/// <summary>
/// One journal file, with the offset up to which each log must be flushed before the file can be deleted. Kafka ignores journal files.
/// Requires the lock on the journal's file list.
/// </summary>
internal sealed class JournalFile(string path)
{
    private const int FrameDigits = 20;
    public const string Prefix = "journal-";

    /// <summary>The number of frames over which the flush of one log adds no noticeable cost to a commit.</summary>
    private const int FramesPerLogFlush = 64;

    /// <summary>The same for starting a file, which blocks the commits.</summary>
    private const int FramesPerFile = 1_024;

    /// <summary>The number of frames over which the commits that a file start delays are too few to affect the p99 latency.</summary>
    private const int FramesPerBusyFile = 8_192;

    /// <summary>The growth per file towards <see cref="FramesPerBusyFile"/>. It is slow, because new blocks must be zeroed.</summary>
    private const double BusyGrowthMax = 1.25;

    private readonly Dictionary<IJournaledLog, long> _ends = [];

    public string Path => path;

    /// <summary>True if the file already existed at startup.</summary>
    public bool IsOld { get; init; }

    /// <summary>The logs with entries in this file that could not be opened.</summary>
    public HashSet<ClosedLog> Unopened { get; } = [];

    /// <summary>True while the next startup needs the file for a log that could not be opened.</summary>
    public bool IsKept => Unopened.Count > 0;

    /// <summary>True if a frame is beyond repair. The file is then renamed instead of deleted.</summary>
    public bool IsDamaged { get; set; }

    /// <summary>True if the file contains a truncation entry, which may invalidate entries in older files.</summary>
    public bool HasTruncations { get; private set; }

    /// <summary>The logs that still depend on this file for durability. They may have been truncated since it was written.</summary>
    public IEnumerable<IJournaledLog> Unflushed =>
        _ends.Where(end => !end.Key.IsClosed && end.Key.RecoveryPoint < Math.Min(end.Value, end.Key.LogEndOffset)).Select(end => end.Key);

    /// <summary>The number of frames that this process has written to the file.</summary>
    public int FrameCount { get; set; }

    /// <summary>Whether flushing its logs is so cheap that the file should be recycled before another is created.</summary>
    public bool IsWorthRecycling => FrameCount >= FramesPerLogFlush * _ends.Count;

    /// <summary>The factor by which the file would have to grow, or could shrink, to be worth starting and recycling.</summary>
    public double WantedGrowth =>
        Math.Max(Math.Max(FramesPerFile, 2.0 * FramesPerLogFlush * _ends.Count), Math.Min(FramesPerBusyFile, BusyGrowthMax * FrameCount))
        / Math.Max(1, FrameCount);

    public IEnumerable<IJournaledLog> Logs => _ends.Keys;

    public bool IsObsolete => !IsKept && !Unflushed.Any();

    public void Note(IJournaledLog log, JournaledEnd end)
    {
        // A log may be deleted before its last frame is durable.
        if (!log.IsClosed)
            _ends[log] = end.Offset;
        HasTruncations |= end.IsTruncated;
    }

    public void Forget(IJournaledLog log) => _ends.Remove(log);

    /// <summary>Returns the path of a journal file.</summary>
    /// <param name="firstFrame">The number of the first frame in the file.</param>
    /// <param name="syncMarker">The first bytes of each frame. The file name stores it, so it survives damaged content.</param>
    public static string PathOf(string directory, long firstFrame, int syncMarker) =>
        System.IO.Path.Combine(directory, $"{Prefix}{firstFrame:D20}-{syncMarker}");

    /// <summary>Lists the journal files in a log directory, oldest first.</summary>
    public static List<(string Path, long FirstFrame, int SyncMarker)> FindAll(IDisk disk, string directory)
    {
        var found = new List<(string, long, int)>();
        foreach (var name in disk.ListFiles(directory).Where(name => name.StartsWith(Prefix, StringComparison.Ordinal)))
        {
            if (
                name.Split('-') is [_, { Length: FrameDigits } frameText, var markerText]
                && long.TryParse(frameText, NumberStyles.None, CultureInfo.InvariantCulture, out var frame)
                && int.TryParse(markerText, NumberStyles.None, CultureInfo.InvariantCulture, out var syncMarker)
            )
            {
                found.Add((System.IO.Path.Combine(directory, name), frame, syncMarker));
            }
        }

        return found;
    }
}
