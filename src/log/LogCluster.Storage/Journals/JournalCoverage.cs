namespace LogCluster.Storage.Journals;

/// <summary>
/// Determines at startup whether the journal replay can restore an offset range. It reads the journal only when first asked, which is rare.
/// Thread-safe.
/// </summary>
internal sealed class JournalCoverage(IDisk disk, string directory)
{
    private readonly Lazy<ILookup<(TopicPartition, Uuid?), JournalEntry>> _entries = new(() =>
        Read(disk, directory).ToLookup(entry => (entry.Partition, (Uuid?)entry.TopicId))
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

    private static IEnumerable<JournalEntry> Read(IDisk disk, string directory)
    {
        foreach (var (path, firstFrame, syncMarker) in JournalFile.FindAll(disk, directory))
        {
            using var file = disk.Open(path, DiskOpen.ReadOnly);
            foreach (var entry in new JournalReader(file, firstFrame, syncMarker).Read())
                yield return entry;
        }
    }
}
