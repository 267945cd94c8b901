namespace LogCluster.Storage.Directories;

/// <summary>Hears what happens to log directories. It is called on any thread and within locks, so it may only take a note.</summary>
public interface ILogDirectoryObserver
{
    /// <summary>The next log is about to be opened.</summary>
    void OnOpening(RecoveryProgress progress) { }

    /// <summary>A log was damaged when it was opened; see its <see cref="PartitionLog.RecoveryReport"/>.</summary>
    void OnDamaged(PartitionLog log) { }

    /// <summary>A log could not be opened.</summary>
    void OnUnopened(TopicPartition partition, Exception fault) { }

    /// <summary>An unknown directory had the name of a new log, and is now a stray.</summary>
    void OnUnknownSetAside(string path) { }

    /// <summary>The directory went offline. Called once for it.</summary>
    void OnFailed(LogDirectory directory) { }

    /// <summary>A change failed because the disk is full.</summary>
    void OnFull(LogDirectory directory) { }
}

/// <summary>How many of the logs of a directory are open, while it is being opened.</summary>
public sealed record RecoveryProgress(string Directory, int OpenCount, int Count);
