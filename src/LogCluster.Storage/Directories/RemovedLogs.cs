using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Renames the directories of removed logs, so that their partitions can get new logs. Deleted logs lose their files after
/// <c>file.delete.delay.ms</c>; strays keep them. Thread-safe.
/// </summary>
internal sealed class RemovedLogs(IDisk disk, string logDirectory, Random random)
{
    private readonly Lock _sync = new();
    private readonly List<(string Name, long DueMs)> _deleting = [];

    private string PathOf(string name) => Path.Combine(logDirectory, name);

    /// <param name="dueMs">When to delete the files of a <see cref="PartitionDirectoryKind.Deleting"/> directory.</param>
    public void Rename(string directory, TopicPartition partition, PartitionDirectoryKind kind, long dueMs)
    {
        var name = PartitionDirectoryName.Make(partition, kind, random);
        disk.Rename(directory, PathOf(name));
        disk.FlushDirectory(logDirectory);
        if (kind == PartitionDirectoryKind.Deleting)
            DeleteLater(name, dueMs);
    }

    public void DeleteLater(string name, long dueMs)
    {
        lock (_sync)
            _deleting.Add((name, dueMs));
    }

    public void DeleteStrays(TopicPartition partition, Uuid topicId, long dueMs)
    {
        foreach (var name in disk.ListDirectories(logDirectory))
        {
            if (
                PartitionDirectoryName.TryParse(name, out var parsed)
                && parsed == new PartitionDirectoryName(partition, PartitionDirectoryKind.Stray)
                && PartitionMetadata.Read(disk, PathOf(name)) == topicId
            )
            {
                DeleteLater(name, dueMs);
            }
        }
    }

    public void Purge(long nowMs)
    {
        List<(string Name, long DueMs)> due;
        lock (_sync)
        {
            due = [.. _deleting.Where(deleting => deleting.DueMs <= nowMs)];
            _deleting.RemoveAll(deleting => deleting.DueMs <= nowMs);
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
                // The next start retries it; the other directories are deleted now.
                fault ??= e;
            }
        }

        if (fault is not null)
            throw new IOException(fault.Message, fault);
    }
}
