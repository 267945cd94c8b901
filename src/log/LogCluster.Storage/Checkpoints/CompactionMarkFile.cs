using System.Text;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// The file <c>compaction-mark</c> of a partition directory, which Kafka ignores. Its only line contains the end offset and id of the
/// <see cref="CompactionMark"/>, 1 or 0 for whether the log requires a refetch, and a CRC-32C of those fields.
/// </summary>
internal static class CompactionMarkFile
{
    public const string FileName = "compaction-mark";

    /// <summary>Reads the compaction mark and the refetch flag. Returns null if the file is unreadable or corrupt.</summary>
    public static (CompactionMark Mark, bool RequiresRefetch)? Read(IDisk disk, string directory)
    {
        var text = disk.TryReadHint(Path.Combine(directory, FileName));
        return
            text?.Split(' ') is [var first, var second, var flag, _]
            && CheckpointText.TryParseNumber(first, out var endOffset)
            && CheckpointText.TryParseNumber(second, out var id)
            && text == Format(new(endOffset, id), flag == "1")
            ? (new(endOffset, id), flag == "1")
            : null;
    }

    /// <summary>Replaces the file atomically and durably.</summary>
    public static void Write(IDisk disk, string directory, CompactionMark mark, bool requiresRefetch) =>
        disk.ReplaceText(Path.Combine(directory, FileName), Format(mark, requiresRefetch));

    private static string Format(CompactionMark mark, bool requiresRefetch)
    {
        var fields = $"{mark.EndOffset} {mark.Id} {(requiresRefetch ? 1 : 0)}";
        return $"{fields} {Crc32C.Append(0, Encoding.UTF8.GetBytes(fields))}\n";
    }
}
