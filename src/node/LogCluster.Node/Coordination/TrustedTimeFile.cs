using System.Globalization;
using LogCluster.Storage.Disk;

namespace LogCluster.Node.Coordination;

/// <summary>
/// The file <c>trusted-time</c> beside the metadata log, which contains a recent trusted wall clock time in Unix milliseconds. It lets a
/// node detect a clock that jumped during a restart. Kafka ignores it. Thread-safe.
/// </summary>
public sealed class TrustedTimeFile(IDisk disk, string directory)
{
    private readonly string _path = Path.Combine(directory, "trusted-time");
    private readonly Lock _writing = new();

    /// <summary>Returns the stored time; null if the file is missing or unreadable.</summary>
    internal long? Read() => long.TryParse(disk.TryReadHint(_path), CultureInfo.InvariantCulture, out var timeMs) ? timeMs : null;

    internal void Write(long wallClockMs)
    {
        try
        {
            lock (_writing)
                disk.ReplaceText(_path, $"{wallClockMs}\n");
        }
        catch (IOException)
        {
            // An older time is safe, and the log directory reports its own failures.
        }
    }
}
