namespace LogCluster.Storage.Journals;

/// <summary>The log state and operations that the journal needs.</summary>
internal interface IJournaledLog
{
    TopicPartition Partition { get; }

    Uuid? TopicId { get; }

    long LogEndOffset { get; }

    /// <summary>The offset below which all records are durable in the segment files.</summary>
    long RecoveryPoint { get; }

    /// <summary>True if the log is closed, which means that it was flushed or deleted.</summary>
    bool IsClosed { get; }

    /// <summary>Called without any lock when the log's acknowledgeable offset has advanced.</summary>
    void OnSynced();

    /// <summary>Starts writing new batches of the active segment to the disk. Called without any lock.</summary>
    void StartWriteBack();

    /// <summary>Adds a flush mark to the journal, unless the log has no entries by design. Called without any lock.</summary>
    void AddFlushMark();
}
