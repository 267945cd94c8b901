using System.Globalization;
using System.Text;
using LogCluster.Core;
using LogCluster.Storage.Disk;

namespace LogCluster.Replication.Quorum;

/// <summary>
/// The <c>log-end</c> file of a metadata log: up to where it was flushed, with the epoch of the last record and a checksum. A log that ends
/// earlier has lost records that this replica had acknowledged; when the whole log is gone, nothing else shows that. The file is
/// overwritten in place and seldom flushed. After a power failure it may be old, damaged or missing, and then only shows less.
/// </summary>
internal sealed class LogEndFile(IDisk disk, string directory)
{
    private const string FileName = "log-end";

    private OffsetAndEpoch? _written;

    private string FilePath => Path.Combine(directory, FileName);

    /// <summary>Reads how far the log once reached; null when the file says nothing.</summary>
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

    /// <summary>The log is flushed up to here. While lost records are fetched again, the file remembers where the log once ended.</summary>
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
    /// The log is about to end here, because the leader has other records. To be called before, so that a crash between the two looks like
    /// no loss.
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
