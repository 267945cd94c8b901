namespace LogCluster.Storage.Directories;

/// <summary>
/// Renames the directories of removed logs, so that their partitions can get new logs. Deleted logs lose their files after
/// <c>file.delete.delay.ms</c>; strays keep them. Thread-safe.
/// </summary>
internal sealed class RemovedLogs(IDisk disk, string logDirectory, Random random)
{
    private readonly Lock _sync = new();
    private readonly List<(string Name, DeletionDelay Delay)> _deleting = [];
    private readonly Dictionary<TopicPartition, string> _latestStrays = [];

    private string PathOf(string name) => Path.Combine(logDirectory, name);

    /// <summary>Durably renames a log's directory to mark it as deleted or stray.</summary>
    /// <param name="delayMs">How long to keep the files of a <see cref="PartitionDirectoryKind.Deleting"/> directory.</param>
    public void Rename(string directory, TopicPartition partition, PartitionDirectoryKind kind, long delayMs)
    {
        var name = PartitionDirectoryName.Make(partition, kind, random);
        disk.Rename(directory, PathOf(name));
        disk.FlushDirectory(logDirectory);
        lock (_sync)
        {
            if (kind == PartitionDirectoryKind.Deleting)
                _deleting.Add((name, new(delayMs)));
            else
                _latestStrays[partition] = name;
        }
    }

    public void DeleteLater(string name, long delayMs)
    {
        lock (_sync)
            _deleting.Add((name, new(delayMs)));
    }

    /// <summary>Excludes the partition's existing stray directories from automatic deletion.</summary>
    public void KeepStrays(TopicPartition partition)
    {
        lock (_sync)
            _latestStrays.Remove(partition);
    }

    public void DeleteLatestStray(TopicPartition partition)
    {
        lock (_sync)
        {
            if (_latestStrays.Remove(partition, out var name))
                _deleting.Add((name, new(delayMs: 0)));
        }
    }

    public void Purge(long monotonicMs)
    {
        List<(string Name, DeletionDelay Delay)> due;
        lock (_sync)
        {
            due = [.. _deleting.Where(deleting => deleting.Delay.IsOver(monotonicMs))];
            _deleting.RemoveAll(deleting => deleting.Delay.IsOver(monotonicMs));
        }

        IOException? fault = null;
        foreach (var (name, _) in due)
        {
            try
            {
                disk.DeleteDirectory(PathOf(name));
            }
            catch (IOException e)
            {
                // The next startup retries it; the other directories are deleted now.
                fault ??= e;
            }
        }

        if (fault is not null)
            throw new IOException(fault.Message, fault);
    }
}
