using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.Protocol;

namespace LogCluster.Tiering.Segments;

/// <summary>Creates <c>__remote_log_metadata</c> on first use. Thread-safe.</summary>
internal sealed class MetadataTopic(FeatureRuntime node, BucketSettings settings)
{
    private readonly Lock _lock = new();
    private Task _creation = Task.CompletedTask;

    /// <summary>
    /// Returns the topic, and creates it if needed. Concurrent callers, such as all tiered partitions of a new cluster, share one request.
    /// </summary>
    public async Task<TopicImage?> FindOrCreateAsync()
    {
        Task creation;
        lock (_lock)
            creation = _creation = _creation.IsCompleted ? node.Services.Topics.TryCreateAsync(Plan(), owner: null) : _creation;
        await creation;
        return node.Image.FindTopic(SystemTopic.RemoteLogMetadata.Name);
    }

    private CreateTopicsRequest.CreatableTopic Plan()
    {
        var (image, key) = (node.Image, SystemTopic.RemoteLogMetadata.ReplicationKey);
        var replicas = settings.MetadataReplicationFactor ?? ReplicationDefaults.FactorOf(image, node.Host.Node.Config, key);
        if (node.Services.Settings.MakesItsOwnCluster)
            replicas = ReplicationDefaults.LimitToBrokers(replicas, image);
        var target = settings.MetadataReplicationFactor ?? node.Host.Node.Config.Int(key);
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
}
