using LogCluster.Core.Buffers;
using LogCluster.Protocol;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.QueueService.Clients;

/// <summary>Measures a node's memory, disks and files for RabbitMQ monitoring tools. An alarm means that publishers are blocked.</summary>
internal static class NodeResources
{
    /// <summary>Measures this node. It queries the file system, so call it outside the event loop.</summary>
    public static SurveyResult Describe(QueueFrontend frontend)
    {
        var node = frontend.Node;
        var process = node.Runtime.Process;
        var (totalBytes, usableBytes) = node
            .Partitions.Directories.Online.Select(CapacityOf)
            .DefaultIfEmpty()
            .MinBy(disk => disk.UsableBytes);
        var reserveBytes = ReservedDisk.ReserveOf(node.Config.DiskReservedBytes, totalBytes);
        return new()
        {
            Node = node.Self.Value,
            ResidentBytes = Environment.WorkingSet,
            Resources = new()
            {
                MemoryBytesMax = process.MemoryBytes,
                // A burst also fills a pool, but blocks no connection for long.
                HasMemoryAlarm =
                    (IsLow(node.Budgets.AmqpPublishes) || IsLow(node.Budgets.AmqpTransfers))
                    && frontend.Connections.All.Exists(connection => connection.IsBlocked),
                DiskFreeBytes = reserveBytes + usableBytes,
                DiskFreeBytesMin = reserveBytes + LogDirectory.FreeBytesMin,
                HasDiskAlarm = usableBytes < LogDirectory.FreeBytesMin,
                OpenFiles = node.Runtime.CountOpenFiles(),
                OpenFilesMax = process.OpenFilesMax,
                UptimeMs = node.MonotonicMs - node.Runtime.StartedMs,
            },
        };
    }

    /// <summary>Returns whether a pool is three quarters full. A single user can never fill it completely.</summary>
    private static bool IsLow(MemoryBudget pool) => pool.FreeBytes < pool.CurrentLimitBytes / 4;

    /// <summary>Returns the capacity of a disk. A disk that cannot be queried counts as full.</summary>
    private static (long TotalBytes, long UsableBytes) CapacityOf(LogDirectory directory)
    {
        try
        {
            return directory.Capacity;
        }
        catch (IOException)
        {
            return default;
        }
    }
}
