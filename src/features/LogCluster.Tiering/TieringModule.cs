using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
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
using LogCluster.Tiering.Reading;

namespace LogCluster.Tiering;

/// <summary>The module for tiered storage (KIP-405). It runs only on a broker with an object store.</summary>
public sealed class TieringModule : INodeModule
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
    private readonly IObjectStore _store;
    private readonly TieringContext _node;
    private readonly RemoteLogManager _manager;
    private readonly List<Task> _loops = [];

    public TieringPart(ModuleHost host, BucketSettings settings, MemoryBudget downloads)
    {
        _store = host.OpenStore(new(settings.Cloud, settings.Directory, settings.KeyPrefix));
        _node = new(host, _store, settings, downloads);
        _manager = new(_node);
        _node.Bucket.Metrics = host.Node.Meter is { } meter ? new(meter, () => _manager.Led, () => Problem is not null) : null;
    }

    /// <inheritdoc cref="RemoteLogManager.Problem"/>
    public string? Problem => _manager.Problem;

    public void UploadEarly(UploadEarlyRequest request) => _manager.UploadEarly(request);

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _node.Identity.Apply(image);
        _manager.Apply(image, touched);
    }

    public void Start(ControllerClient controller)
    {
        _loops.Add(_node.Runtime.Loops.RunAsync("downloads", _node.Cache.RunAsync));
        _loops.Add(_node.Runtime.Loops.RunAsync(RemoteLogManager.LoopName, _manager.RunAsync));
        _loops.Add(_node.Runtime.Loops.RunAsync("object store check", () => _node.Identity.RunAsync(_manager.Wake)));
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
        _node.Identity.Stop();
        _node.Cache.Stop();
        _node.Bucket.Dispose();
    }
}
