using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Operations;

/// <summary>Moves replicas of one broker to another of its log directories (KIP-113).</summary>
public sealed class LogDirectoryMove(AdminClient admin, NodeId broker, string path)
{
    /// <summary>Returns those of the partitions that the broker hosts, each with its current directory.</summary>
    public async Task<List<(TopicPartition Partition, string? Directory)>> PlanAsync(IReadOnlyCollection<TopicPartition> partitions)
    {
        var directories = (await admin.Directories.DescribeAsync()).Where(directory => directory.Broker == broker).ToList();
        if (directories.Count == 0)
            throw new AdminException($"Broker {broker} does not respond, or is not part of the cluster.");
        if (directories.TrueForAll(directory => directory.Path != path))
            throw new AdminException(
                $"Broker {broker} has no log directory {path}. It has {string.Join(", ", directories.Select(directory => directory.Path))}."
            );
        var logs = directories
            .SelectMany(directory => directory.Logs, (directory, log) => (log.Partition, Path: log.IsFuture ? null : directory.Path))
            .ToLookup(log => log.Partition, log => log.Path);
        return partitions.Any(logs.Contains)
            ? [.. partitions.Where(logs.Contains).Select(id => (id, logs[id].FirstOrDefault(current => current is not null)))]
            : throw new AdminException($"Broker {broker} has no replica of {string.Join(", ", partitions)}.");
    }

    /// <summary>Starts the moves, and returns the broker's error code for each partition.</summary>
    public Task<Dictionary<TopicPartition, ErrorCode>> ApplyAsync(List<(TopicPartition Partition, string? Directory)> plan) =>
        admin.Directories.MoveAsync(broker, path, plan.Select(replica => replica.Partition));
}
