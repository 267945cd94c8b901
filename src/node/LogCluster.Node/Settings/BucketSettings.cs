using System.Globalization;
using LogCluster.Metadata.Configuration;
using LogCluster.Storage.Objects;

namespace LogCluster.Node.Settings;

/// <summary>
/// The location of tiered storage (KIP-405): a cloud store or a directory. It is configured by a URL, or by the <c>rsm.config</c> keys of
/// Aiven's Kafka plugin, so that an existing broker configuration works unchanged. Immutable.
/// </summary>
/// <param name="KeyPrefix">The prefix of every object key.</param>
public sealed record BucketSettings(CloudAddress? Cloud, string? Directory, string KeyPrefix)
{
    public const string UrlKey = "logcluster.remote.log.storage.url";

    private const string PlugInPrefix = "rsm.config.";
    private const string TopicPrefix = "rlmm.config.remote.log.metadata.topic.";
    private const string PlugInClass = "io.aiven.kafka.tieredstorage.RemoteStorageManager";

    private static readonly string[] UsedKeys =
    [
        "chunk.size",
        "encryption.enabled",
        "key.prefix",
        "segment.format",
        "storage.aws.access.key.id",
        "storage.aws.secret.access.key",
        "storage.aws.session.token",
        "storage.backend.class",
        "storage.root",
        "storage.s3.bucket.name",
        "storage.s3.endpoint.url",
        "storage.s3.path.style.access.enabled",
        "storage.s3.region",
    ];

    private static readonly string[] UsedTopicKeys = ["num.partitions", "replication.factor", "min.isr"];

    /// <summary>The chunk size in bytes in which Aiven's plugin downloads LogCluster objects. It is used only in their manifests.</summary>
    public int PlugInChunkSize { get; private init; }

    /// <summary>The partition count of a new <c>__remote_log_metadata</c> topic.</summary>
    public int MetadataPartitionCount { get; private init; }

    /// <summary>The replication factor of <c>__remote_log_metadata</c>; null to use that of <c>__consumer_offsets</c>.</summary>
    public int? MetadataReplicationFactor { get; private init; }

    /// <summary>The <c>min.insync.replicas</c> of <c>__remote_log_metadata</c>.</summary>
    public int MetadataMinInSync { get; private init; }

    /// <summary>Returns whether tiered storage is enabled with a configuration that this node supports.</summary>
    public static bool IsServed(NodeConfig config) => config.RemoteLogStorageSystemEnable && ObstacleOf(config) is null;

    /// <summary>Returns whether a tiered storage plugin setting has an effect on this node.</summary>
    public static bool Uses(NodeConfig config, string key) =>
        (UsedKeys.Any(used => key == PlugInPrefix + used) || UsedTopicKeys.Any(used => key == TopicPrefix + used)) && IsServed(config);

    /// <summary>
    /// Returns a sentence fragment that explains why the tiered storage configuration is unsupported; null if there is no problem.
    /// </summary>
    public static string? ObstacleOf(NodeConfig config)
    {
        if (!config.RemoteLogStorageSystemEnable)
            return null;
        if (IsOn(config, "encryption.enabled"))
            return "LogCluster cannot read the encrypted chunks of rsm.config.encryption.enabled";
        if (Of(config, "segment.format") is { } format && !format.Equals("kafka", StringComparison.OrdinalIgnoreCase))
            return $"LogCluster cannot read segments in the format {format}";
        if (config.RemoteLogMetadataManagerClassName?.EndsWith(".TopicBasedRemoteLogMetadataManager", StringComparison.Ordinal) == false)
            return $"LogCluster cannot read the remote segment metadata that {config.RemoteLogMetadataManagerClassName} stores";
        if (config.RemoteLogStorageUrl is { Length: > 0 })
            return null;
        if (config.RemoteLogStorageManagerClassName is not { } manager)
            return $"this node has no {UrlKey}";
        if (manager != PlugInClass)
            return $"LogCluster cannot read the objects of {manager}";
        return BackendOf(config) is "S3Storage" or "FileSystemStorage"
            ? null
            : "rsm.config.storage.backend.class is neither S3Storage nor FileSystemStorage";
    }

    /// <summary>
    /// Parses the tiered storage settings; null unless <see cref="IsServed"/>. Throws <see cref="BrokerConfigurationException"/> if they
    /// are invalid.
    /// </summary>
    public static BucketSettings? From(NodeConfig config, string baseDirectory)
    {
        if (!IsServed(config))
            return null;
        var place = PlaceOf(config);
        if (place.Cloud is S3Address && Of(config, "storage.aws.credentials.file") is not null)
        {
            throw new BrokerConfigurationException(
                $"{PlugInPrefix}storage.aws.credentials.file is not supported. "
                    + "Remove it, and set AWS_SHARED_CREDENTIALS_FILE to a file in the AWS profile format."
            );
        }

        return new(place.Cloud, place.Directory, place.KeyPrefix)
        {
            Directory = place.Directory is null ? null : NodeSettings.FullPathOf(place.Directory, baseDirectory),
            Cloud = place.Cloud is not S3Address bucket
                ? place.Cloud
                : bucket with
                {
                    AccessKeyId = Of(config, "storage.aws.access.key.id"),
                    SecretAccessKey = Of(config, "storage.aws.secret.access.key"),
                    SessionToken = Of(config, "storage.aws.session.token"),
                },
            PlugInChunkSize = NumberOf(config, PlugInPrefix + "chunk.size") ?? 4 << 20,
            MetadataPartitionCount = NumberOf(config, TopicPrefix + "num.partitions") ?? 50,
            MetadataReplicationFactor = NumberOf(config, TopicPrefix + "replication.factor"),
            MetadataMinInSync = NumberOf(config, TopicPrefix + "min.isr") ?? 2,
        };
    }

    private static BucketAddress PlaceOf(NodeConfig config)
    {
        try
        {
            return config.RemoteLogStorageUrl is { Length: > 0 } url ? BucketAddress.Parse(url, UrlKey) : FromPlugIn(config);
        }
        catch (FormatException e)
        {
            throw new BrokerConfigurationException(e.Message);
        }
    }

    private static BucketAddress FromPlugIn(NodeConfig config)
    {
        var prefix = Of(config, "key.prefix") ?? "";
        if (BackendOf(config) == "FileSystemStorage")
            return new(Cloud: null, Required("storage.root"), prefix);
        var endpoint = Of(config, "storage.s3.endpoint.url") is { } url
            ? BucketAddress.EndpointOf(url, PlugInPrefix + "storage.s3.endpoint.url")
            : null;
        var usesPathStyle = IsOn(config, "storage.s3.path.style.access.enabled");
        return new(
            new S3Address(Required("storage.s3.bucket.name"), endpoint, Of(config, "storage.s3.region"), usesPathStyle),
            Directory: null,
            prefix
        );

        string Required(string key) => Of(config, key) ?? throw new BrokerConfigurationException($"{PlugInPrefix}{key} is missing.");
    }

    private static string? BackendOf(NodeConfig config) => Of(config, "storage.backend.class")?.Split('.')[^1];

    private static bool IsOn(NodeConfig config, string key) => bool.TryParse(Of(config, key), out var isOn) && isOn;

    private static string? Of(NodeConfig config, string key) =>
        config.OfPlugIns.GetValueOrDefault(PlugInPrefix + key) is { Length: > 0 } value ? value : null;

    private static int? NumberOf(NodeConfig config, string key) =>
        config.OfPlugIns.GetValueOrDefault(key) is not { } text ? null
        : int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number > 0 ? number
        : throw new BrokerConfigurationException($"{key} must be a number above 0.");

    /// <summary>The address, without credentials.</summary>
    public override string ToString() => new BucketAddress(Cloud, Directory, KeyPrefix).ToString();
}
