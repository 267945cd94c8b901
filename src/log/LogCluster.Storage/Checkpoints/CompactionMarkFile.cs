using System.Text;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// The file <c>compaction-mark</c> of a partition directory, which Kafka ignores. Its only line contains the end offset and id of the
/// <see cref="CompactionMark"/>, the log end offset at which a refetch was decided (or 0), and a CRC-32C of those fields.
/// </summary>
internal static class CompactionMarkFile
{
    public const string FileName = "compaction-mark";

    /// <summary>Reads the compaction mark and the refetch offset. Returns null if the file is unreadable or corrupt.</summary>
    public static (CompactionMark Mark, long RefetchOffset)? Read(IDisk disk, string directory)
    {
        var text = disk.TryReadHint(Path.Combine(directory, FileName));
        return
            text?.Split(' ') is [var first, var second, var third, _]
            && CheckpointText.TryParseNumber(first, out var endOffset)
            && CheckpointText.TryParseNumber(second, out var id)
            && CheckpointText.TryParseNumber(third, out var refetchOffset)
            && text == Format(new(endOffset, id), refetchOffset)
            ? (new(endOffset, id), refetchOffset)
            : null;
    }

    /// <summary>Replaces the file atomically and durably.</summary>
    public static void Write(IDisk disk, string directory, CompactionMark mark, long refetchOffset) =>
        disk.ReplaceText(Path.Combine(directory, FileName), Format(mark, refetchOffset));

    private static string Format(CompactionMark mark, long refetchOffset)
    {
        var fields = $"{mark.EndOffset} {mark.Id} {refetchOffset}";
        return $"{fields} {Crc32C.Append(0, Encoding.UTF8.GetBytes(fields))}\n";
    }
}
