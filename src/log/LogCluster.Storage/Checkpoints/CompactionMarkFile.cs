using System.Text;

namespace LogCluster.Storage.Checkpoints;

/// <summary>
/// The file <c>compaction-mark</c> of a partition directory, which Kafka ignores. Its only line contains the end offset and id of the
/// <see cref="CompactionMark"/>, the log end offset at which a refetch was decided (or 0), and a CRC-32C of those fields.
/// </summary>
internal static class CompactionMarkFile
{
    public const string FileName = "compaction-mark";

    /// <summary>The file with the offset up to which the mark accounts for all compactions. Other binaries ignore it.</summary>
    private const string CheckpointName = FileName + "-checkpoint";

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

    /// <summary>Returns whether the mark accounts for a compaction up to this offset, so that no other binary can have run it.</summary>
    public static bool Covers(IDisk disk, string directory, long compactedOffset) =>
        disk.TryReadHint(Path.Combine(directory, CheckpointName))?.Split(' ') is [var first, var second]
        && second == $"{first}\n"
        && CheckpointText.TryParseNumber(first, out var offset)
        && compactedOffset <= offset;

    /// <summary>Stores the offset for <see cref="Covers"/>. It is written twice, which reveals corruption.</summary>
    public static void WriteCovered(IDisk disk, string directory, long compactedOffset) =>
        disk.ReplaceText(Path.Combine(directory, CheckpointName), $"{compactedOffset} {compactedOffset}\n");

    private static string Format(CompactionMark mark, long refetchOffset)
    {
        var fields = $"{mark.EndOffset} {mark.Id} {refetchOffset}";
        return $"{fields} {Crc32C.Append(0, Encoding.UTF8.GetBytes(fields))}\n";
    }
}
