namespace LogCluster.Storage;

/// <summary>
/// Thrown when a log cannot be opened without truncating records that had reached the disk. Its segments remain unchanged, so that another
/// replica or <c>logctl log repair</c> can replace only the corrupt records.
/// </summary>
/// <param name="file">The path of the corrupt segment.</param>
/// <param name="intactEnd">The end of the batches before the corruption.</param>
/// <param name="endOffset">The offset that the log is known to have reached.</param>
public sealed class CorruptLogException(string file, OffsetAndEpoch intactEnd, long endOffset)
    : Exception(
        $"{file} is corrupt at offset {intactEnd.Offset}, and truncating it would discard the records up to offset {endOffset - 1}. "
            + "If another replica leads, this replica is copied from it. Otherwise stop the node, and restore the file from a backup or "
            + $"run \"logctl log repair {Path.GetDirectoryName(Path.GetDirectoryName(file))}\"."
    )
{
    public string File => file;

    /// <summary>The id of the topic that the log belongs to; null if it is unknown.</summary>
    public Uuid? TopicId { get; internal set; }

    /// <summary>The offset of the first corrupt record.</summary>
    public long Offset => intactEnd.Offset;

    /// <summary>The leader epoch of the last intact record before <see cref="Offset"/>.</summary>
    public LeaderEpoch Epoch => intactEnd.Epoch;

    /// <summary>The offset that the log is known to have reached, which is above <see cref="Offset"/>.</summary>
    public long EndOffset => endOffset;
}
