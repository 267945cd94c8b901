using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Storage.Objects;
using LogCluster.Tiering.Maintenance;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Broker.Modules;

/// <summary>The module for tiered storage (KIP-405). It runs only on a broker with an object store.</summary>
internal sealed class TieringModule : INodeModule
{
    private const long DownloadBytesMax = 256L << 20;

    /// <summary>
    /// Returns a sentence fragment that describes a broker-wide tiered storage problem, such as a missing object store; null if there is
    /// none.
    /// </summary>
    public static string? DescribeProblem(PartEnvironment node, NodeParts parts)
    {
        if (parts.Find<TieringPart>() is { } tiering)
            return tiering.Problem;
        var (image, hosted) = (node.Replication.Image, node.Partitions.All.Select(replica => replica.TopicPartition.Topic));
        return hosted.FirstOrDefault(name => TopicConfigs.IsTiered(image.ConfigsOf(ConfigResource.Topic(name)))) is { } topic
            ? $"topic {topic} has remote.storage.enable, but its segments stay on disk, because "
                + (BucketSettings.ObstacleOf(node.Live.Current) ?? $"this node has no {BucketSettings.UrlKey}")
            : null;
    }

    public void CheckStorage(NodeRuntime runtime, NodeSettings settings, NodeConfig config) =>
        new TieredLogs(runtime, settings, config).Refuse();

    public void Install(ModuleHost host)
    {
        var (node, settings, log) = (host.Node, host.Services.Settings, host.Node.Runtime.Logging.Of(LogArea.Node));
        var downloads = host.Budgets.Add(new("downloads from the bucket", Math.Min(DownloadBytesMax, host.Budgets.HeapBytes / 8)));
        host.Services.BrokerCalls.Add(RpcCalls.UploadEarly, request =>
        {
            host.Parts.Find<TieringPart>()?.UploadEarly(request);
            return new();
        });
        if (settings.Bucket is not { } bucket)
        {
            if (settings.IsBroker && node.Config.RemoteLogStorageSystemEnable)
                log.LogBucketUnsupported(BucketSettings.ObstacleOf(node.Config)!);
            return;
        }

        new TieredLogs(node.Runtime, settings, node.Config).Mark();
        host.Parts.Add(new TieringPart(host, bucket, downloads));
        log.LogBucketInUse(bucket);
    }
}

/// <summary>Hosts tiered storage on a node, and owns its object store.</summary>
internal sealed class TieringPart : INodePart, IDisposable
{
    private readonly PartEnvironment _node;
    private readonly IObjectStore _store;
    private readonly Bucket _bucket;
    private readonly DownloadCache _cache;
    private readonly List<Task> _loops = [];
    private readonly Lock _lock = new();
    private readonly RemoteLogManager _manager;
    private readonly StoreIdentity _identity;
    private Task _creation = Task.CompletedTask;

    /// <summary>Creates the node's tiered storage component.</summary>
    /// <param name="downloads">The pool for downloads. When it is exhausted, readers of remote records take turns.</param>
    public TieringPart(ModuleHost host, BucketSettings settings, MemoryBudget downloads)
    {
        var (node, runtime, services) = (host.Node, host.Node.Runtime, host.Services);
        (_node, _store) = (node, host.OpenStore(new(settings.S3, settings.Directory, settings.KeyPrefix)));
        var router = host.OpenRouter("remote-log-metadata");
        _bucket = new(_store, settings, node.Live, runtime.Time);
        _cache = new(downloads, node.Live, runtime.Time, reason =>
            runtime.Failures.Report(FailureDomain.BackgroundLoop, "downloads", reason)
        );
        var catalog = new SegmentCatalog(
            new(_node.Partitions, router),
            services.Gate,
            services.ProduceOver(router),
            () => _node.Replication.Image,
            () => FindOrCreateTopicAsync(services.Topics, services.Settings.MakesItsOwnCluster),
            runtime.Time
        );
        var logger = runtime.Logging.Of(LogArea.Storage);
        _identity = new(_node.Self, _bucket, catalog, services.Controller, _node.Live, runtime);
        _manager = new(
            new(
                _node.Self,
                _bucket,
                _identity,
                catalog,
                _cache,
                _node.InjectedOr(TieringRules.Default),
                runtime.Time,
                runtime.Clock,
                logger
            ),
            _node.Partitions,
            services.Metadata,
            router,
            _node.Live,
            runtime
        );
        _bucket.Metrics = _node.Meter is null ? null : new(_node.Meter, () => _manager.Led, () => Problem is not null);
    }

    /// <inheritdoc cref="RemoteLogManager.Problem"/>
    public string? Problem => _manager.Problem;

    public void UploadEarly(UploadEarlyRequest request) => _manager.UploadEarly(request);

    /// <summary>
    /// Returns the remote log metadata topic, and creates it if needed. Concurrent callers, such as all tiered partitions of a new cluster,
    /// share one request.
    /// </summary>
    private async Task<TopicImage?> FindOrCreateTopicAsync(TopicService topics, bool isOnlyNode)
    {
        Task creation;
        lock (_lock)
            creation = _creation = _creation.IsCompleted ? topics.TryCreateAsync(PlanTopic(isOnlyNode), owner: null) : _creation;
        await creation;
        return _node.Replication.Image.FindTopic(SystemTopic.RemoteLogMetadata.Name);
    }

    private CreateTopicsRequest.CreatableTopic PlanTopic(bool isOnlyNode)
    {
        var settings = _bucket.Settings;
        var (image, key) = (_node.Replication.Image, SystemTopic.RemoteLogMetadata.ReplicationKey);
        var replicas = settings.MetadataReplicationFactor ?? ReplicationDefaults.FactorOf(image, _node.Config, key);
        if (isOnlyNode)
            replicas = ReplicationDefaults.LimitToBrokers(replicas, image);
        var target = settings.MetadataReplicationFactor ?? _node.Config.Int(key);
        var inSync = Math.Min(settings.MetadataMinInSync, Math.Max(1, replicas - 1));
        (string Key, string Value)[] configs =
        [
            .. SystemTopic.RemoteLogMetadata.RequiredSettings,
            // A topic that will grow inherits its minimum, which then rises with the replica count.
            .. replicas < Math.Min(target, 3) ? [] : new[] { (MinInSync.Key, $"{inSync}") },
            ("unclean.leader.election.enable", "false"),
        ];
        return new()
        {
            Name = SystemTopic.RemoteLogMetadata.Name,
            NumPartitions = settings.MetadataPartitionCount,
            ReplicationFactor = (short)replicas,
            TargetReplicationFactor = (short)target,
            Configs =
            [
                .. configs.Select(config => new CreateTopicsRequest.CreatableTopicConfig { Name = config.Key, Value = config.Value }),
            ],
        };
    }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _identity.Apply(image);
        _manager.Apply(image, touched);
    }

    public void Start(ControllerClient controller)
    {
        _loops.Add(_node.Runtime.Loops.RunAsync("downloads", _cache.RunAsync));
        _loops.Add(_node.Runtime.Loops.RunAsync(RemoteLogManager.LoopName, _manager.RunAsync));
        _loops.Add(_node.Runtime.Loops.RunAsync("object store check", () => _identity.RunAsync(_manager.Wake)));
    }

    public Task AbortWaitsAsync()
    {
        Dispose();
        return Task.CompletedTask;
    }

    public async Task StopAsync()
    {
        foreach (var loop in _loops)
            await loop;
        _store.Dispose();
    }

    /// <summary>Stops the loops, and fails all calls to the object store and to other brokers.</summary>
    public void Dispose()
    {
        _manager.Stop();
        _identity.Stop();
        _cache.Stop();
        _bucket.Dispose();
    }
}
