using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.QueueService;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;
using Microsoft.Extensions.Logging;

namespace LogCluster.Backup.Runtime;

/// <summary>The parts of a broker that backups and restores use. Thread-safe.</summary>
public sealed class BackupContext
{
    public required NodeId Self { get; init; }
    public required NodeRuntime Runtime { get; init; }
    public required LiveConfig Live { get; init; }
    public required MetadataCache Metadata { get; init; }
    public required ControllerClient Controller { get; init; }
    public required PartitionTable Partitions { get; init; }
    public required GroupCoordinator Groups { get; init; }
    public required TransactionCoordinator Transactions { get; init; }
    public required ProducerIdPool ProducerIds { get; init; }
    public required Queueing Queues { get; init; }
    public required ExchangeServices Exchanges { get; init; }
    public required CoordinatorTopic OffsetsTopic { get; init; }
    public required CoordinatorTopic ShareStateTopic { get; init; }
    public required RepositoryCache Repositories { get; init; }

    /// <summary>The memory pool for records being backed up or restored. Transfers wait when it is exhausted.</summary>
    public required MemoryBudget Memory { get; init; }

    /// <summary>The memory pools for group state and AMQP declarations, both of which are copied into each restore point.</summary>
    public required IReadOnlyList<MemoryBudget> StatePools { get; init; }

    public required BackupFailpoints Failpoints { get; init; }

    /// <summary>Returns the queue service, and builds it on first use.</summary>
    public required Func<QueueNode> RequireQueueService { get; init; }

    /// <summary>Returns the schema registry, and builds it on first use. It can also read the topic of an external registry.</summary>
    public required Func<RegistryService> RequireRegistry { get; init; }

    /// <summary>Cancelled when the node stops.</summary>
    public required CancellationToken Stopping { get; init; }

    internal MetadataImage Image => Metadata.Current;

    internal NodeConfig Config => Live.Current;

    /// <summary>The repository address; empty while the backup is disabled.</summary>
    internal string Address => Config.BackupUrl ?? "";

    internal TimeProvider Time => Runtime.Time;

    internal ILogger Log => Runtime.Logging.Of(LogArea.Storage);

    internal IEnumerable<NodeId> LiveBrokers => Image.Brokers.Values.Where(broker => !broker.IsFenced).Select(broker => broker.Id);

    internal bool IsCoordinator => !Stopping.IsCancellationRequested && LiveBrokers.FirstOrDefault(NodeId.None) == Self;

    /// <summary>
    /// The id of this cluster's backup; empty before the first round. A value from a configuration file is ignored, because another cluster
    /// may use the same file.
    /// </summary>
    internal string BackupId =>
        Config.BackupId is { } id && Image.ConfigsOf(ConfigResource.AllBrokers).ContainsKey(MetadataImageRecords.BackupIdKey) ? id : "";

    /// <summary>Returns whether the include and exclude patterns select a topic.</summary>
    internal bool Selects(string topic) => BackupKeys.Selects(topic, Config);

    /// <summary>Throws <see cref="InvalidDataException"/> with the remedy while the migration from Apache Kafka is incomplete.</summary>
    internal void RequireLevel()
    {
        if (Image.FindObstacle(ReleaseLevel.V011) is { } obstacle)
            throw new InvalidDataException(obstacle);
    }

    /// <summary>Returns the items of one part of a restore, unless a failpoint omits that part.</summary>
    internal IEnumerable<T> UnlessOmitted<T>(RestorePart part, IEnumerable<T> items) => Failpoints.Omitted == part ? [] : items;

    internal Uuid NewId()
    {
        lock (Runtime.Random)
            return Uuid.Random(Runtime.Random);
    }

    internal int NextRandom(int limit)
    {
        lock (Runtime.Random)
            return Runtime.Random.Next(limit);
    }

    /// <summary>Returns whether an exception is a cluster or object store failure, and not a bug.</summary>
    internal static bool IsExpected(Exception failure) =>
        failure.IsControllerFault() || failure is InvalidDataException or ObjectDisposedException;

    /// <summary>Returns metadata that includes everything committed before this call. Throws <see cref="IOException"/>.</summary>
    internal async Task<MetadataImage> FetchImageAsync() => await WaitForImageAsync((await Controller.DescribeQuorumAsync()).HighWatermark);

    internal async Task<MetadataImage> WaitForImageAsync(long offset)
    {
        await Metadata.WaitUntilAsync(image => image.NextOffset >= offset);
        return Image.NextOffset >= offset ? Image : throw new IOException($"the metadata of broker {Self} is behind");
    }

    /// <summary>Changes settings, and waits until this node has applied the change. A null value deletes the setting.</summary>
    internal Task ConfigureAsync(IEnumerable<ConfigResource> resources, params IEnumerable<(string Key, string? Value)> settings) =>
        ConfigureAsync(resources, ConfigOperation.Set, settings);

    internal async Task ConfigureAsync(
        IEnumerable<ConfigResource> resources,
        ConfigOperation operation,
        params IEnumerable<(string Key, string? Value)> settings
    )
    {
        const int ResourcesPerRequest = 1_000;
        var changes = settings.Select(setting => new IncrementalAlterConfigsRequest.AlterableConfig
        {
            Name = setting.Key,
            ConfigOperation = (sbyte)(setting.Value is null ? ConfigOperation.Delete : operation),
            Value = setting.Value,
        });
        foreach (var some in resources.Chunk(ResourcesPerRequest))
        {
            var request = new IncrementalAlterConfigsRequest();
            foreach (var resource in some)
                request.Resources.Add(
                    new()
                    {
                        ResourceType = resource.Type,
                        ResourceName = resource.Name,
                        Configs = [.. changes],
                    }
                );
            foreach (var result in (await Controller.AlterConfigsAsync(request)).Responses)
                Check(result.ErrorCode, result.ErrorMessage);
        }

        await FetchImageAsync();
    }

    /// <summary>
    /// Converts an error code to <see cref="IOException"/> if it is retriable, otherwise to <see cref="InvalidDataException"/>.
    /// </summary>
    internal static void Check(ErrorCode error, string? message = null)
    {
        var reason = message?.TrimEnd('.') ?? $"the cluster responded with {error}";
        if (error != ErrorCode.None)
            throw error.IsRetriable() ? new IOException(reason) : new InvalidDataException(reason);
    }
}
