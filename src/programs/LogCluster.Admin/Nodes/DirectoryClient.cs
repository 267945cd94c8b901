using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Nodes;

/// <summary>Reads the log directories of brokers with the sizes of their logs (KIP-113, KIP-827).</summary>
public sealed class DirectoryClient(Cluster cluster)
{
    /// <summary>Describes the log directories of all brokers concurrently. Omits unresponsive brokers, and records them as gaps.</summary>
    public async Task<IReadOnlyList<LogDirectoryInfo>> DescribeAsync()
    {
        var brokers = (await cluster.DescribeAsync([])).Brokers.Values;
        var silent = await cluster.Probes.FindSilentAsync();
        var directories = await Task.WhenAll(
            brokers
                .Where(broker => !silent.Contains(broker.Id.Value))
                .Select(async broker =>
                {
                    var connection = await cluster.ConnectAsync(broker.Id);
                    using var response = await connection.SendAsync(new DescribeLogDirsRequest { Topics = null });
                    response.Body.ErrorCode.ThrowIfError($"Log directories of broker {broker.Id}");
                    return response.Body.Results.Select(result => From(broker.Id, result)).ToList();
                })
        );
        return [.. directories.SelectMany(found => found)];
    }

    /// <summary>Lists the replicas of tiered logs. Empty on Apache Kafka, and without DESCRIBE on the cluster.</summary>
    public async Task<List<LogSize>> ListTieredAsync() =>
        [.. (await DescribeAsync().IfAllowedAsync() ?? []).SelectMany(directory => directory.Logs).Where(log => log.Tier is not null)];

    /// <summary>Begins to move replicas of a broker to another of its log directories, and returns the error of each.</summary>
    public async Task<Dictionary<TopicPartition, ErrorCode>> MoveAsync(NodeId broker, string path, IEnumerable<TopicPartition> partitions)
    {
        var connection = await cluster.ConnectAsync(broker);
        var request = new AlterReplicaLogDirsRequest { Dirs = [new() { Path = path }] };
        foreach (var (topic, indexes) in partitions.ByTopic())
            request.Dirs[0].Topics.Add(new() { Name = topic, Partitions = indexes });
        using var response = await connection.SendAsync(request);
        return response
            .Body.Results.SelectMany(topic =>
                topic.Partitions.Select(partition =>
                    (Name: new TopicPartition(topic.TopicName, partition.PartitionIndex), partition.ErrorCode)
                )
            )
            .ToDictionary(result => result.Name, result => result.ErrorCode);
    }

    private static LogDirectoryInfo From(NodeId broker, DescribeLogDirsResponse.DescribeLogDirsResult result) =>
        new(
            broker,
            result.LogDir,
            result.ErrorCode,
            result.TotalBytes < 0 ? null : result.TotalBytes,
            result.UsableBytes < 0 ? null : result.UsableBytes,
            [
                .. result.Topics.SelectMany(topic =>
                    topic.Partitions.Select(partition => new LogSize(
                        new TopicPartition(topic.Name, partition.PartitionIndex),
                        partition.PartitionSize
                    )
                    {
                        Damage = partition.DamagedOffset < 0 ? null : (partition.DamagedOffset, partition.DamagedFile),
                        IsFuture = partition.IsFutureKey,
                        IsRefetching = partition.IsRefetching,
                        WasTruncated = partition.WasTruncated,
                        Tier = TierOf(partition),
                    })
                ),
            ]
        )
        {
            IsCordoned = result.IsCordoned,
            StoreProblem = result.StoreProblem is "" ? null : result.StoreProblem,
            DamagedJournal = result.DamagedJournal is "" ? null : result.DamagedJournal,
        };

    private static TierSize? TierOf(DescribeLogDirsResponse.DescribeLogDirsPartition log) =>
        log.RemoteBytes < 0
            ? null
            : new(log.RemoteBytes, log.UncopiedBytes, log.UncopiedBytesPerSecond)
            {
                Problem = log.BucketProblem is "" ? null : log.BucketProblem,
                IsCopyBehind = log.IsCopyBehind,
                SkipsCopied = log.SkipsCopied,
                HasLostRecords = log.LostEndOffset > 0,
                HasCustomKeys = log.HasCustomKeys,
            };
}

/// <summary>A log directory of a broker. The sizes of the disk are null before Kafka 3.3.</summary>
public sealed record LogDirectoryInfo(
    NodeId Broker,
    string Path,
    ErrorCode Error,
    long? TotalBytes,
    long? FreeBytes,
    IReadOnlyList<LogSize> Logs
)
{
    public bool HasFailed => Error != ErrorCode.None;

    /// <summary>Whether the directory takes no new partitions (KIP-1066).</summary>
    public bool IsCordoned { get; init; }

    /// <summary>The broker-wide problem of tiered storage, as a clause; null if there is none.</summary>
    public string? StoreProblem { get; init; }

    /// <summary>A journal file in which the node's last startup found damage that it could not repair; null if there is none.</summary>
    public string? DamagedJournal { get; init; }

    public long LogBytes => Logs.Sum(log => log.Bytes);

    /// <summary>How full the disk is, from 0 to 100; null if that is unknown.</summary>
    public double? UsedPercent =>
        TotalBytes is > 0 && FreeBytes is { } free ? Math.Round(100.0 * (TotalBytes.Value - free) / TotalBytes.Value, 1) : null;
}

/// <summary>The size of a replica on disk.</summary>
public readonly record struct LogSize(TopicPartition Partition, long Bytes)
{
    /// <summary>
    /// The first damaged offset, and the path of its file; null if the broker knows of no damage. Kafka's brokers do not look for it.
    /// </summary>
    public (long Offset, string File)? Damage { get; init; }

    /// <summary>Whether this is a future replica, which is being moved here from another log directory of the broker.</summary>
    public bool IsFuture { get; init; }

    /// <summary>Whether the LogCluster node truncated this log at a damaged batch during its last startup.</summary>
    public bool WasTruncated { get; init; }

    /// <summary>Whether the replica is refetching its log because it may have missed a tombstone or transaction marker.</summary>
    public bool IsRefetching { get; init; }

    /// <summary>The tiered storage figures; null unless the log is tiered and on a LogCluster node.</summary>
    public TierSize? Tier { get; init; }
}

/// <summary>The uploaded and not yet uploaded bytes of a tiered replica. Segments that are in the bucket may also be on disk.</summary>
/// <param name="UncopiedBytesPerSecond">How fast the data awaiting upload has grown in the last few minutes.</param>
public sealed record TierSize(long RemoteBytes, long UncopiedBytes, long UncopiedBytesPerSecond)
{
    /// <summary>The object store problem, as a clause for an error message; null if there is none.</summary>
    public string? Problem { get; init; }

    /// <summary>Whether <c>Problem</c> delays uploads. Only the leader reports this.</summary>
    public bool IsCopyBehind { get; init; }

    /// <summary>Whether new replicas skip the segments that are already in tiered storage (KIP-1023).</summary>
    public bool SkipsCopied { get; init; }

    /// <summary>Whether objects are missing from the store. <see cref="Problem"/> then names their offsets.</summary>
    public bool HasLostRecords { get; init; }

    /// <summary>Whether the log uses object keys that Aiven's plugin cannot read.</summary>
    public bool HasCustomKeys { get; init; }
}
