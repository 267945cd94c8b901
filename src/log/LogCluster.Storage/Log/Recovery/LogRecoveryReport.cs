namespace LogCluster.Storage;

/// <summary>The repairs made while opening a log. All counts are zero after a clean shutdown.</summary>
public sealed record LogRecoveryReport
{
    public int SegmentsChecked { get; internal set; }

    public int IndexesRebuilt { get; internal set; }

    /// <summary>The number of producer snapshots rebuilt at segment boundaries.</summary>
    public int SnapshotsRebuilt { get; internal set; }

    /// <summary>The number of bytes truncated after the last valid batch.</summary>
    public long BytesTruncated { get; internal set; }

    /// <summary>
    /// The number of segments removed after a corrupt batch. Empty ones are deleted; the others are listed in <see cref="DamagedFiles"/>.
    /// </summary>
    public int SegmentsDropped { get; internal set; }

    /// <summary>The files in the partition directory that preserve truncated data containing valid batches.</summary>
    public IReadOnlyList<string> DamagedFiles { get; internal set; } = [];

    /// <summary>
    /// The end of the last valid batch before recovery truncated the log; otherwise 0. The journal may restore those batches.
    /// </summary>
    public long TruncatedEndOffset { get; internal set; }

    /// <summary>
    /// The recovery point according to the checkpoint and the journal. If it is above the log end offset, the log has lost flushed records.
    /// </summary>
    public long FlushedEndOffset { get; internal set; }

    /// <summary>Whether recovery has set valid batches aside, or records were lost (<see cref="LostRecords"/>).</summary>
    public bool WasTruncated => DamagedFiles.Count > 0 || HasSkippedOffsets;

    internal bool HasSkippedOffsets { get; set; }

    /// <summary>
    /// The first offset that the journal replay has skipped because its entry is lost, with the damaged file; otherwise null.
    /// </summary>
    public (long Offset, string File)? JournalGap { get; internal set; }

    /// <summary>Whether the log may lack records that its replica has acknowledged, even if this recovery found no damage.</summary>
    public bool IsMarkedIncomplete { get; internal set; }

    /// <summary>Whether the oldest segment files were missing, so that an empty segment takes their place.</summary>
    internal bool HasLostFirstSegments { get; set; }

    public bool LeaderEpochsRebuilt { get; internal set; }

    /// <summary>The number of batches whose corrupt base offset or leader epoch was restored from the adjacent batches.</summary>
    public int HeadersCorrected { get; internal set; }

    /// <summary>The last batch, if neither the checkpoint nor the journal confirms its leader epoch; otherwise null.</summary>
    internal UnconfirmedEpoch? UnconfirmedEpoch { get; set; }

    /// <summary>The transactions whose outcome could not be recovered; null if there are none.</summary>
    internal UnknownOutcomes? UnknownOutcomes { get; set; }

    /// <summary>Whether opening the log changed any file.</summary>
    internal bool HasChanges =>
        SegmentsChecked + SegmentsDropped + IndexesRebuilt + SnapshotsRebuilt > 0 || LeaderEpochsRebuilt || HasLostFirstSegments;
}
