namespace LogCluster.Storage.Compaction;

/// <summary>Selects the records that a compaction retains.</summary>
internal interface ICompactionRule
{
    /// <summary>The offset from which all records are retained.</summary>
    long EndOffset { get; }

    /// <summary>Returns whether compaction retains a record below <see cref="EndOffset"/>.</summary>
    /// <param name="isOver">The delete horizon of its batch has passed.</param>
    bool Keeps(in RecordView record, bool isOver);

    /// <summary>Returns how many records of a batch are known to be removed, without decompressing it. The count may be too low.</summary>
    int CountRemoved(in RecordBatchHeader batch) => 0;

    /// <summary>Returns whether a batch header must be retained even if all its records are removed.</summary>
    bool KeepsHeader(in RecordBatchHeader batch) => false;
}
