namespace LogCluster.Storage;

/// <summary>
/// Thrown when a log cannot be opened without truncating records that had reached the disk. Its segments and journal entries remain
/// unchanged, so that another replica or a repair can replace only the corrupt records.
/// </summary>
public sealed class CorruptLogException : Exception
{
    private CorruptLogException(string message, string file, long offset, OffsetAndEpoch end)
        : base(message) => (File, Offset, End) = (file, offset, end);

    /// <summary>The path of the corrupt segment or journal file.</summary>
    public string File { get; }

    /// <summary>The id of the topic that the log belongs to; null if it is unknown.</summary>
    public Uuid? TopicId { get; internal set; }

    /// <summary>The offset of the first corrupt record.</summary>
    public long Offset { get; }

    /// <summary>The offset that the log is known to have reached, which is above <see cref="Offset"/>, and its last known epoch.</summary>
    public OffsetAndEpoch End { get; internal set; }

    /// <summary>Whether the segments are intact, so that the log can be opened by skipping the offsets of lost journal entries.</summary>
    public bool IsJournalGap { get; private init; }

    internal static CorruptLogException InSegment(string file, long offset, OffsetAndEpoch end) =>
        new(
            $"{file} is corrupt at offset {offset}, and truncating it would discard the records up to offset {end.Offset - 1}. "
                + "If another replica leads, this replica is copied from it. Otherwise stop the node, and restore the file from a backup "
                + $"or run \"logctl log repair {Path.GetDirectoryName(Path.GetDirectoryName(file))}\".",
            file,
            offset,
            end
        );

    internal static CorruptLogException InJournal(string file, long offset, OffsetAndEpoch end) =>
        new(
            $"Records from offset {offset} on are missing from {file}, although the log has reached offset {end.Offset}. If another "
                + "replica leads, this replica is copied from it. Otherwise it skips the lost offsets, and retains the later records.",
            file,
            offset,
            end
        )
        {
            IsJournalGap = true,
        };
}
