namespace LogCluster.Storage.Journals;

/// <summary>Identifies a log that has journal entries, but was removed or could not be opened.</summary>
internal sealed record ClosedLog(TopicPartition Partition, Uuid? TopicId) : IJournaledLog
{
    long IJournaledLog.LogEndOffset => 0;

    long IJournaledLog.RecoveryPoint => 0;

    bool IJournaledLog.IsClosed => true;

    void IJournaledLog.OnSynced() { }

    void IJournaledLog.StartWriteBack() { }

    void IJournaledLog.AddFlushMark() { }
}
