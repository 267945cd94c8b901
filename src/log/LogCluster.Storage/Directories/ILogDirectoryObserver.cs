namespace LogCluster.Storage.Directories;

/// <summary>Receives log directory events. Methods run on any thread and under locks, so they must only record the event.</summary>
public interface ILogDirectoryObserver
{
    /// <summary>Called before each log is opened.</summary>
    void OnOpening(RecoveryProgress progress) { }

    /// <summary>Called when opening a log found corruption; see its <see cref="PartitionLog.RecoveryReport"/>.</summary>
    void OnDamaged(PartitionLog log) { }

    /// <summary>Called for each checkpoint file that is corrupt. Its offsets are derived from the logs instead.</summary>
    void OnCheckpointCorrupt(string path) { }

    /// <summary>Called when a log could not be opened.</summary>
    void OnUnopened(TopicPartition partition, Exception fault) { }

    /// <summary>Called when an unknown directory was renamed to a stray, because it had the name of a new log.</summary>
    void OnUnknownSetAside(string path) { }

    /// <summary>Called once when a log directory goes offline.</summary>
    void OnFailed(LogDirectory directory) { }

    /// <summary>Called when a write fails because the disk is full.</summary>
    void OnFull(LogDirectory directory) { }
}

/// <summary>The progress of opening a log directory's logs at startup.</summary>
public sealed record RecoveryProgress(string Directory, int OpenCount, int Count);
