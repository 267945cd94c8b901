using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Directories;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Handles DescribeLogDirs 1-5 (KIP-113, KIP-827): lists this node's log directories and the sizes of the requested logs, or all logs.
/// Omits partitions that this node does not host. An offline directory reports only an error. A moving log appears in both directories, as
/// a future log in the destination.
/// </summary>
/// <param name="skipsCopied">The value of <c>follower.fetch.last.tiered.offset.enable</c>.</param>
/// <param name="storeProblem">Returns the broker-wide problem of tiered storage, or null.</param>
public sealed class DescribeLogDirsHandler(PartitionTable partitionTable, bool skipsCopied, Func<string?> storeProblem)
    : ApiHandler<DescribeLogDirsRequest, DescribeLogDirsResponse>
{
    /// <summary>The first DescribeLogDirs version that reports disk capacity.</summary>
    private const short CapacityVersion = 4;

    protected override Admission Authorize(DescribeLogDirsRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.Describe, Resource.Cluster), fault => new() { ErrorCode = fault.Code });

    protected override ValueTask<DescribeLogDirsResponse?> HandleAsync(DescribeLogDirsRequest request, RequestContext context)
    {
        var directories = partitionTable.Directories;
        var moves = directories.Moves.ToLookup(move => move.Log);
        var places = Wanted(request)
            .SelectMany(partition => LogsOf(partition, moves[partition.Log]))
            .Concat(directories.ForPartitions.SelectMany(directory => UnopenedLogsOf(directory, request)))
            .ToLookup(log => log.Directory);
        return new(
            new DescribeLogDirsResponse
            {
                Results =
                [
                    .. directories.ForPartitions.Select(directory => Describe(directory, places[directory], context.Version)),
                    .. directories.Unopened.Select(directory => Offline(directory.Path)),
                ],
            }
        );
    }

    private DescribeLogDirsResponse.DescribeLogDirsResult Describe(LogDirectory directory, IEnumerable<DescribedLog> logs, short version)
    {
        if (directory.IsOffline)
            return Offline(directory.Path);
        var result = new DescribeLogDirsResponse.DescribeLogDirsResult
        {
            LogDir = directory.Path,
            IsCordoned = directory.IsCordoned,
            StoreProblem = storeProblem() ?? "",
            DamagedJournal = directory.JournalReport.DamagedFiles is [var first, ..] ? first : "",
        };
        try
        {
            if (version >= CapacityVersion)
                (result.TotalBytes, result.UsableBytes) = directory.Capacity;
        }
        catch (IOException)
        {
            return Offline(directory.Path);
        }

        foreach (var topic in logs.GroupBy(log => log.Topic, StringComparer.Ordinal))
            result.Topics.Add(new() { Name = topic.Key, Partitions = [.. topic.Select(log => log.Partition)] });
        return result;
    }

    private static DescribeLogDirsResponse.DescribeLogDirsResult Offline(string path) =>
        new() { LogDir = path, ErrorCode = ErrorCode.KafkaStorageError };

    private IEnumerable<Partition> Wanted(DescribeLogDirsRequest request) =>
        request.Topics is null
            ? partitionTable.All
            : request
                .Topics.SelectMany(topic => topic.Partitions.Distinct().Select(index => partitionTable.Find(topic.Topic, index)))
                .OfType<Partition>();

    /// <summary>Describes the logs that could not be opened, because an election by logs waits for their reports.</summary>
    private IEnumerable<DescribedLog> UnopenedLogsOf(LogDirectory directory, DescribeLogDirsRequest request) =>
        from log in directory.FindUnopenedLogs()
        where partitionTable.IsAssigned(log.Partition)
        where
            request.Topics?.Exists(topic => topic.Topic == log.Partition.Topic && topic.Partitions.Contains(log.Partition.Partition))
            != false
        let damage = log.Reason as CorruptLogException
        select new DescribedLog(
            directory,
            log.Partition.Topic,
            new()
            {
                PartitionIndex = log.Partition.Partition,
                DamagedOffset = damage?.Offset ?? 0,
                DamagedFile = damage?.File ?? Path.Combine(directory.Path, log.Partition.ToString()),
                EndOffset = damage?.End.Offset ?? -1,
                LatestEpoch = damage?.End.Epoch.Value ?? -1,
                // A log with a gap in the journal opens if it is elected.
                IsUnopened = damage is not { IsJournalGap: true },
            }
        );

    private IEnumerable<DescribedLog> LogsOf(Partition partition, IEnumerable<LogMove> moves)
    {
        var directory = partitionTable.Directories.Of(partition.Log);
        yield return new DescribedLog(directory, partition.TopicPartition.Topic, Describe(partition, directory));
        // A move may have ended at this moment.
        foreach (var move in moves.Where(move => move.Target != directory))
            yield return new DescribedLog(move.Target, partition.TopicPartition.Topic, Describe(partition, move));
    }

    private DescribeLogDirsResponse.DescribeLogDirsPartition Describe(Partition partition, LogDirectory directory)
    {
        var (tier, gap) = (partition.Log.RemoteStatus, partition.Log.RecoveryReport.JournalGap);
        var isLeaderless = partition.Leadership.Leader == NodeId.None;
        return new()
        {
            PartitionIndex = partition.TopicPartition.Partition,
            PartitionSize = partition.Log.SizeBytes,
            OffsetLag = Math.Max(partition.HighWatermark.Current - partition.Log.LogEndOffset, 0),
            DamagedOffset = partition.Faults.Damage?.Offset ?? gap?.Offset ?? -1,
            DamagedFile = partition.Faults.Damage?.File ?? gap?.File ?? "",
            IsRefetching = partition.Faults.RequiresRefetch,
            WasTruncated = partition.Log.RecoveryReport.WasTruncated,
            EndOffset = isLeaderless ? partition.Log.LogEndOffset : -1,
            LatestEpoch = isLeaderless ? partition.Log.ConfirmedEpoch.Value : -1,
            IsIntact = isLeaderless && ReplicaIntegrity.IsIntact(partition, directory),
            RemoteBytes = tier?.RemoteBytes ?? -1,
            UncopiedBytes = tier?.UncopiedBytes ?? 0,
            UncopiedBytesPerSecond = tier?.UncopiedBytesPerSecond ?? 0,
            BucketProblem = tier?.Problem ?? "",
            IsCopyBehind = tier is { IsCopyBehind: true },
            LostEndOffset = tier?.LostEndOffset ?? 0,
            HasCustomKeys = tier is { HasCustomKeys: true },
            SkipsCopied = tier is not null && skipsCopied,
        };
    }

    private static DescribeLogDirsResponse.DescribeLogDirsPartition Describe(Partition partition, LogMove move) =>
        new()
        {
            PartitionIndex = partition.TopicPartition.Partition,
            PartitionSize = move.SizeBytes,
            OffsetLag = Math.Max(partition.Log.LogEndOffset - move.NextOffset, 0),
            IsFutureKey = true,
        };

    private sealed record DescribedLog(LogDirectory Directory, string Topic, DescribeLogDirsResponse.DescribeLogDirsPartition Partition);
}
