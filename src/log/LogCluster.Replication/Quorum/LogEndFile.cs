using System.Globalization;
using System.Text;
using LogCluster.Core;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The <c>log-end</c> file, which detects that a metadata log has lost acknowledged records, even if the whole log is gone. It stores the
/// flushed end offset, the last record's epoch and a checksum. It is overwritten in place and rarely flushed. After a power failure it may
/// be stale, corrupt or missing, which only weakens the detection.
/// </summary>
internal sealed class LogEndFile(IDisk disk, string directory)
{
    private const string FileName = "log-end";

    private OffsetAndEpoch? _written;

    private string FilePath => Path.Combine(directory, FileName);

    /// <summary>Returns the recorded log end, or null if the file is missing or invalid.</summary>
    public OffsetAndEpoch? Read()
    {
        var words = disk.TryReadHint(FilePath)?.Split('\n')[0].Split(' ') ?? [];
        if (words.Length == 3 && words[2] == Checksum($"{words[0]} {words[1]}"))
            _written = new OffsetAndEpoch(
                long.Parse(words[0], CultureInfo.InvariantCulture),
                new LeaderEpoch(int.Parse(words[1], CultureInfo.InvariantCulture))
            );
        return _written;
    }

    /// <summary>
    /// Records a new flushed log end. The value never decreases here, so the previous end is preserved while lost records are refetched.
    /// </summary>
    public void OnFlushed(OffsetAndEpoch end)
    {
        if (end == _written || (_written is { } written && !end.Reaches(written)))
            return;
        try
        {
            Write(end, isDurable: false);
        }
        catch (IOException)
        {
            // What the file says is still true.
        }
    }

    /// <summary>
    /// Durably lowers the recorded log end. Call it before truncating, so that a crash in between is not mistaken for data loss.
    /// </summary>
    public void OnTruncating(OffsetAndEpoch end)
    {
        if (_written is { } written && !end.Reaches(written))
            Write(end, isDurable: true);
    }

    private void Write(OffsetAndEpoch end, bool isDurable)
    {
        var text = string.Create(CultureInfo.InvariantCulture, $"{end.Offset:D19} {end.Epoch.Value:D10}");
        using var file = disk.Open(FilePath, DiskOpen.OpenOrCreate);
        file.Write(0, Encoding.ASCII.GetBytes($"{text} {Checksum(text)}\n"));
        if (isDurable)
            file.Flush();
        _written = end;
    }

    private static string Checksum(string text) =>
        Crc32C.Compute(Encoding.ASCII.GetBytes(text)).ToString("x8", CultureInfo.InvariantCulture);
}
