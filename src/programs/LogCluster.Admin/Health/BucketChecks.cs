using LogCluster.Admin.Nodes;

namespace LogCluster.Admin.Health;

/// <summary>Checks the tiered storage bucket, using the log directory reports of the brokers. Pure.</summary>
public static class BucketChecks
{
    /// <summary>Returns the total bytes in tiered storage, counting each partition once; null without tiered logs.</summary>
    public static long? RemoteBytesOf(IEnumerable<LogDirectoryInfo> directories) =>
        TieredIn(directories).GroupBy(log => log.Partition, log => log.Tier!.RemoteBytes).ToList() is [_, ..] partitions
            ? partitions.Sum(replicas => replicas.Max())
            : null;

    /// <summary>Reports brokers with object store failures, and the disks where segments accumulate as a result.</summary>
    public static IEnumerable<Finding> FindProblems(IReadOnlyList<LogDirectoryInfo> directories)
    {
        foreach (var broker in directories.GroupBy(directory => directory.Broker))
        {
            var failing = TieredIn(broker).Where(log => log.Tier!.Problem is not null).OrderBy(log => !log.Tier!.IsCopyBehind).ToList();
            foreach (var lost in failing.Where(log => log.Tier!.HasLostRecords))
                yield return new Finding.BucketFailing(broker.Key, [lost.Partition], lost.Tier!.Problem!);
            failing.RemoveAll(log => log.Tier!.HasLostRecords);
            var ofBroker = broker.Select(directory => directory.StoreProblem).FirstOrDefault(problem => problem is not null);
            if (ofBroker is not null && ofBroker != failing.FirstOrDefault().Tier?.Problem)
                yield return new Finding.StoreFailing(broker.Key, ofBroker);
            if (failing is [var first, ..])
                yield return new Finding.BucketFailing(broker.Key, failing.ConvertAll(log => log.Partition), first.Tier!.Problem!);
        }

        var behind = TieredIn(directories).Where(log => log.Tier!.IsCopyBehind).Select(log => log.Partition).ToHashSet();
        foreach (var directory in directories.Where(directory => directory.Logs.Any(log => behind.Contains(log.Partition))))
            yield return Forecast(directory);
    }

    /// <summary>Estimates when a disk is full. Uploaded segments count as free space, unless local retention may be paused.</summary>
    private static Finding.DiskAwaitsBucket Forecast(LogDirectoryInfo directory)
    {
        var logs = TieredIn([directory]).ToList();
        var (uncopiedBytes, bytesPerSecond) = (logs.Sum(log => log.Tier!.UncopiedBytes), logs.Sum(log => log.Tier!.UncopiedBytesPerSecond));
        var roomBytes =
            directory.FreeBytes + (directory.StoreProblem is null ? Math.Max(0, logs.Sum(log => log.Bytes) - uncopiedBytes) : 0);
        return new(directory, uncopiedBytes, bytesPerSecond, bytesPerSecond > 0 ? roomBytes / (double)bytesPerSecond : null);
    }

    private static IEnumerable<LogSize> TieredIn(IEnumerable<LogDirectoryInfo> directories) =>
        directories.SelectMany(directory => directory.Logs).Where(log => log.Tier is not null);
}
