namespace LogCluster.Storage.Journals;

/// <summary>A log as the journal sees it.</summary>
internal interface IJournaledLog
{
    TopicPartition Partition { get; }

    Uuid? TopicId { get; }

    long LogEndOffset { get; }

    /// <summary>Everything below is durable in the segments.</summary>
    long RecoveryPoint { get; }

    /// <summary>A closed log was flushed or deleted.</summary>
    bool IsClosed { get; }

    /// <summary>Called, without any lock, when more of the log may be acknowledged than before.</summary>
    void OnSynced();

    /// <summary>Starts writing new batches of the active segment to the disk. Called without any lock.</summary>
    void StartWriteBack();

    /// <summary>
    /// Flushes the segments, unless the log has failed or is closed. False if it must be tried again, because a file could not be opened
    /// or written. Called without any lock.
    /// </summary>
    bool TryFlush();
}
