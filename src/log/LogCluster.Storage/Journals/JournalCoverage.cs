namespace LogCluster.Storage.Journals;

/// <summary>
/// Determines at startup whether the journal replay can restore an offset range. It reads the journal only when first asked, which is rare.
/// Thread-safe.
/// </summary>
internal sealed class JournalCoverage(IDisk disk, string directory)
{
    private readonly Lazy<ILookup<(TopicPartition, Uuid?), JournalEntry>> _entries = new(() =>
        Read(disk, directory).Where(entry => !entry.IsLost && !entry.IsFlushMark).ToLookup(entry => (entry.Partition, (Uuid?)entry.TopicId))
    );

    /// <summary>Returns whether the journal contains all batches of a log from one offset up to another, exclusive.</summary>
    public bool Covers(TopicPartition partition, Uuid? topicId, long offset, long endOffset)
    {
        var coveredEnd = offset;
        foreach (var entry in _entries.Value[(partition, topicId)])
        {
            // An entry replaces everything from its first offset on. A truncation is an entry without batches.
            if (entry.From <= coveredEnd)
                coveredEnd = Math.Max(offset, entry.End);
        }

        return coveredEnd >= endOffset;
    }

    /// <summary>Returns the end of a log according to its last entry; null if it has none.</summary>
    public OffsetAndEpoch? EndOf(TopicPartition partition, Uuid? topicId) =>
        _entries.Value[(partition, topicId)].Select(entry => (OffsetAndEpoch?)new OffsetAndEpoch(entry.End, entry.Epoch)).LastOrDefault();

    private static IEnumerable<JournalEntry> Read(IDisk disk, string directory)
    {
        var files = JournalFile.FindAll(disk, directory);
        foreach (var (path, firstFrame, syncMarker) in files)
        {
            using var file = disk.Open(path, DiskOpen.ReadOnly);
            foreach (var entry in new JournalReader(file, firstFrame, syncMarker, isLast: path == files[^1].Path).Read())
                yield return entry;
        }
    }
}
