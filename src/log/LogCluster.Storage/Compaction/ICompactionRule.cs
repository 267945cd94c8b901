namespace LogCluster.Storage.Compaction;

/// <summary>Says which records a compaction keeps.</summary>
internal interface ICompactionRule
{
    /// <summary>All records from this offset on remain.</summary>
    long EndOffset { get; }

    /// <summary>Whether a record below <see cref="EndOffset"/> remains.</summary>
    /// <param name="isOver">The delete horizon of its batch has passed.</param>
    bool Keeps(in RecordView record, bool isOver);

    /// <summary>Whether a batch stays even without records.</summary>
    bool KeepsHeader(in RecordBatchHeader batch) => false;
}
