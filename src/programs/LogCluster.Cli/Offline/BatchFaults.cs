using LogCluster.Records;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>Builds error messages for corrupt data found where a record batch should start.</summary>
internal static class BatchFaults
{
    private const int ProbeBytes = 4096;

    /// <summary>Describes why the reader stopped before the end of the file.</summary>
    public static string Describe(IDiskFile file, BatchReader reader)
    {
        var left = file.Length - reader.NextPosition;
        var probe = new byte[Math.Min(left, ProbeBytes)];
        var read = file.Read(reader.NextPosition, probe);
        if (!probe.AsSpan(0, read).ContainsAnyExcept((byte)0))
            return $"{left} bytes of zeros follow instead of a batch or the end of the file";
        return reader.Status switch
        {
            BatchReadStatus.Incomplete => $"the batch is incomplete: the file ends after {left} bytes",
            BatchReadStatus.UnsupportedMagic => "a message set of an old format (magic 0 or 1)",
            _ => $"there is no batch here; {left} bytes are left",
        };
    }
}
