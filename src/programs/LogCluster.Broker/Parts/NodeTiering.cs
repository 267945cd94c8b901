using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Storage.Objects;
using LogCluster.Tiering.Maintenance;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Broker.Parts;

/// <summary>Hosts tiered storage on a node, and owns its object store. Call <see cref="Open"/> before the first metadata image.</summary>
internal sealed class NodeTiering : INodePart, IDisposable
{
    private readonly PartEnvironment _node;
    private readonly IObjectStore _store;
    private readonly LeaderRouter _router;
    private readonly Bucket _bucket;
    private readonly DownloadCache _cache;
    private readonly List<Task> _loops = [];
    private readonly Lock _lock = new();
    private Task _creation = Task.CompletedTask;
    private RemoteLogManager _manager = null!;
    private StoreIdentity _identity = null!;

    public NodeTiering(PartEnvironment node, BucketSettings settings, IObjectStore store)
    {
        var runtime = node.Runtime;
        (_node, _store) = (node, store);
        _router = new(node.Self, "remote-log-metadata", NodeQueues.RequestTimeout, node.Replication, runtime);
        _bucket = new(store, settings, node.Live, runtime.Time);
        _cache = new(runtime.Budgets.Downloads, node.Live, runtime.Time, reason =>
            runtime.Failures.Report(FailureDomain.BackgroundLoop, "downloads", reason)
        );
    }

    /// <param name="isOnlyNode">
    /// True if no other node is configured. The remote log metadata topic's replication factor is then capped at the broker count.
    /// </param>
    public void Open(
        Func<LeaderRouter, ProduceRouter> produceOver,
        TopicService topics,
        FencingGate gate,
        MetadataCache metadata,
        ControllerClient controller,
        bool isOnlyNode
    )
    {
        var runtime = _node.Runtime;
        var catalog = new SegmentCatalog(
            new(_node.Partitions, _router),
            gate,
            produceOver(_router),
            () => _node.Replication.Image,
            () => FindOrCreateTopicAsync(topics, isOnlyNode),
            runtime.Time
        );
        var logger = runtime.Logging.Of(LogArea.Storage);
        _identity = new(_node.Self, _bucket, catalog, controller, _node.Live, runtime);
        _manager = new(
            new(_node.Self, _bucket, _identity, catalog, _cache, _node.Probe.Tiering, runtime.Time, logger),
            _node.Partitions,
            metadata,
            _router,
            _node.Live,
            runtime
        );
        _bucket.Metrics = _node.Metrics is null ? null : new(_node.Metrics.Meter, () => _manager.Led, () => Problem is not null);
    }

    /// <inheritdoc cref="RemoteLogManager.Problem"/>
    public string? Problem => _manager.Problem;

    /// <summary>Describes the problem of a broker that hosts a tiered topic but has no store. Returns null if it hosts none.</summary>
    public static string? DescribeMissingStore(MetadataImage image, IEnumerable<string> hostedTopics, NodeConfig config) =>
        hostedTopics.FirstOrDefault(name => TopicConfigs.IsTiered(image.ConfigsOf(ConfigResource.Topic(name)))) is { } topic
            ? $"topic {topic} has remote.storage.enable, but its segments stay on disk, because "
                + (BucketSettings.ObstacleOf(config) ?? $"this node has no {BucketSettings.UrlKey}")
            : null;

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
        var replicas = settings.MetadataReplicationFactor ?? _node.Config.OffsetsTopicReplicationFactor;
        if (isOnlyNode)
            replicas = Math.Min(replicas, _node.Replication.Image.Brokers.Count);
        var inSync = Math.Min(settings.MetadataMinInSync, Math.Max(1, replicas - 1));
        (string Key, string Value)[] configs =
        [
            .. SystemTopic.RemoteLogMetadata.RequiredSettings,
            ("min.insync.replicas", $"{inSync}"),
            ("unclean.leader.election.enable", "false"),
        ];
        return new()
        {
            Name = SystemTopic.RemoteLogMetadata.Name,
            NumPartitions = settings.MetadataPartitionCount,
            ReplicationFactor = (short)replicas,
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
        _manager?.Stop();
        _identity?.Stop();
        _cache.Stop();
        _bucket.Dispose();
        _router.Dispose();
    }
}
