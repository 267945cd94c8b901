using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.QueueService;
using LogCluster.Rules;
using LogCluster.SchemaRegistry;
using Microsoft.Extensions.Logging;

namespace LogCluster.Backup.Runtime;

/// <summary>The runtime of backups and restores. A standby extends it, because it reuses both. Thread-safe.</summary>
#pragma warning disable MA0053 // The derived class is in the Standby project.
internal class BackupContext : FeatureRuntime
#pragma warning restore MA0053
{
    public BackupContext(ModuleHost host, MemoryBudget memory)
        : base(host, "the backup")
    {
        Memory = memory;
        Previews = new(Time);
        Repositories = host.Own(new RepositoryCache(host.OpenStore, Time, Stopping));
        Failpoints = host.Node.InjectedOr(BackupFailpoints.None);
    }

    /// <summary>Creates the runtime of another module, which shares the backup's memory pool and repositories.</summary>
    protected BackupContext(ModuleHost host, string name, BackupContext backup)
        : base(host, name)
    {
        Memory = backup.Memory;
        Previews = backup.Previews;
        Repositories = backup.Repositories;
        Failpoints = backup.Failpoints;
    }

    /// <summary>The memory pool for records being backed up or restored. Transfers wait when it is exhausted.</summary>
    public MemoryBudget Memory { get; }

    /// <summary>The memory pools for group state and AMQP declarations, both of which are copied into each restore point.</summary>
    public IReadOnlyList<MemoryBudget> StatePools => [Host.Budgets.Groups, Host.Parts.Require<QueueServicePart>().Budgets.AmqpObjects];

    public RepositoryCache Repositories { get; }

    public PreviewLeases Previews { get; }

    public BackupFailpoints Failpoints { get; }

    public Queueing Queues => Host.Parts.Require<ShareGroupPart>().Engine;

    public CoordinatorTopic ShareStateTopic => Host.Parts.Require<ShareGroupPart>().StateTopic;

    public ExchangeServices Exchanges => Host.Parts.Require<ExchangePart>().Services;

    /// <inheritdoc cref="ModuleHost.Stopping"/>
    public CancellationToken Stopping => Host.Stopping;

    /// <summary>The repository address; empty while the backup is disabled.</summary>
    public string Address => Config.BackupUrl ?? "";

    public ILogger Log => LogOf(LogArea.Storage);

    public bool IsCoordinator => !IsStopped && Cluster.LiveBrokers.FirstOrDefault(NodeId.None) == Self;

    /// <summary>
    /// The id of this cluster's backup; empty before the first round. A value from a configuration file is ignored, because another cluster
    /// may use the same file.
    /// </summary>
    public string BackupId =>
        Config.BackupId is { } id && Image.ConfigsOf(ConfigResource.AllBrokers).ContainsKey(MetadataImageRecords.BackupIdKey) ? id : "";

    /// <summary>Returns the queue service, and builds it on first use.</summary>
    public QueueNode RequireQueueService() => Host.Parts.Require<QueueServicePart>().Require();

    /// <summary>Returns the schema registry, and builds it on first use. It can also read the topic of an external registry.</summary>
    public RegistryService RequireRegistry() => Host.Parts.Require<SchemaRegistryPart>().Built;

    /// <summary>Returns whether the include and exclude patterns select a topic.</summary>
    public bool Selects(string topic) => BackupKeys.Selects(topic, Config);

    /// <summary>
    /// Throws <see cref="PermanentFailureException"/> with the remedy while the migration from Apache Kafka is incomplete.
    /// </summary>
    public void RequireLevel()
    {
        if (Image.FindObstacle(ReleaseLevel.V011) is { } obstacle)
            throw new PermanentFailureException(obstacle);
    }

    /// <summary>Returns the items of one part of a restore, unless a failpoint omits that part.</summary>
    public IEnumerable<T> UnlessOmitted<T>(RestorePart part, IEnumerable<T> items) => Failpoints.Omitted == part ? [] : items;

    /// <summary>Returns metadata that includes everything committed before this call. Throws <see cref="RetryLaterException"/>.</summary>
    public async Task<MetadataImage> FetchImageAsync() =>
        await WaitForImageAsync((await Services.Controller.DescribeQuorumAsync()).HighWatermark);

    public async Task<MetadataImage> WaitForImageAsync(long offset)
    {
        await Services.Metadata.WaitUntilAsync(image => image.NextOffset >= offset);
        return Image.NextOffset >= offset ? Image : throw new RetryLaterException($"the metadata of broker {Self} is behind");
    }

    /// <summary>Changes settings, and waits until this node has applied the change. A null value deletes the setting.</summary>
    public Task ConfigureAsync(IEnumerable<ConfigResource> resources, params IEnumerable<(string Key, string? Value)> settings) =>
        ConfigureAsync(resources, ConfigOperation.Set, settings);

    public async Task ConfigureAsync(
        IEnumerable<ConfigResource> resources,
        ConfigOperation operation,
        params IEnumerable<(string Key, string? Value)> settings
    )
    {
        var changes = settings.Select(setting => new SettingChange(setting.Key, setting.Value, operation));
        if (await Cluster.ConfigureAsync(resources, changes) is { } rejection)
            Failures.Check(rejection.Code, rejection.Message);
        await FetchImageAsync();
    }
}
