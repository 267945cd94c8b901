using System.Globalization;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Coordination;

/// <summary>
/// The file <c>trusted-time</c> beside the metadata log, which contains a <see cref="TrustedTime"/> as one line of numbers. It lets a
/// node detect a clock that jumped during or before a restart. Kafka ignores it. Thread-safe.
/// </summary>
public sealed class TrustedTimeFile(IDisk disk, string directory)
{
    private readonly string _path = Path.Combine(directory, "trusted-time");
    private readonly Lock _writing = new();

    /// <summary>Returns the stored time; null if the file is missing or unreadable.</summary>
    internal TrustedTime? Read() =>
        Array.ConvertAll((disk.TryReadHint(_path) ?? "").Split(' '), ParseNumber) switch
        {
            [{ } timeMs] => new(timeMs),
            [{ } timeMs, { } step, { } fromMs, { } toMs, { } trueMs] => new(timeMs, step != 0, new(fromMs, toMs, trueMs)),
            _ => null,
        };

    private static long? ParseNumber(string text) => long.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number : null;

    /// <summary>
    /// Returns a substitute for a missing file, as after Kafka or an older release: the time at which the previous process last modified
    /// its checkpoints or its metadata log. Null if the file exists or the node has never run. Call it before recovery modifies any file.
    /// </summary>
    public long? EstimateIfMissing()
    {
        var metadataLog = Path.Combine(directory, $"{LogDirectory.MetadataTopic}-0");
        try
        {
            if (Read() is not null || !disk.DirectoryExists(metadataLog))
                return null;
            var segments = FilesOf(metadataLog, name => name.EndsWith(".log", StringComparison.Ordinal));
            // A format command or a rejected start may have written these two.
            var checkpoints = FilesOf(directory, name => name is not (LogDirectory.LockFile or MetaProperties.FileName));
            return segments is [] ? null : segments.Concat(checkpoints).Max(path => disk.Stat(path).LastModifiedMs);
        }
        catch (IOException)
        {
            // Opening the log directory reports its failures.
            return null;
        }

        List<string> FilesOf(string parent, Func<string, bool> matches) =>
            [.. disk.ListFiles(parent).Where(matches).Select(name => Path.Combine(parent, name))];
    }

    /// <summary>Replaces the stored time. The caller must have locked the directory.</summary>
    public void Write(TrustedTime time)
    {
        var (timeMs, hasRejectedStep, (fromMs, toMs, trueMs)) = time;
        var problems = time == new TrustedTime(timeMs) ? "" : $" {(hasRejectedStep ? 1 : 0)} {fromMs} {toMs} {trueMs}";
        try
        {
            lock (_writing)
                disk.ReplaceText(_path, $"{timeMs}{problems}\n");
        }
        catch (IOException)
        {
            // An older time is safe, and the log directory reports its own failures.
        }
    }
}

/// <summary>What a node knows about its clock, for its next process.</summary>
/// <param name="TimeMs">A recent trusted time, in Unix milliseconds.</param>
/// <param name="HasRejectedStep">Whether the wall clock has jumped so far that only an operator can accept it.</param>
/// <param name="Slow">The times that the wall clock has shown while it was behind.</param>
public sealed record TrustedTime(long TimeMs, bool HasRejectedStep = false, SlowClock Slow = default);
