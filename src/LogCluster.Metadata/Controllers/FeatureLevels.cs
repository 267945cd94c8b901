using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Features and their levels (KIP-584). Clients choose what to use by them, so the list names only supported features.
/// </summary>
public static class FeatureLevels
{
    public const string MetadataVersionName = MetadataVersions.FeatureName;

    /// <summary>
    /// Not part of the metadata: the voters of the quorum define it. It is 0 where the configuration lists the voters (KIP-853).
    /// </summary>
    public const string KRaftVersionName = "kraft.version";

    /// <summary>At level 2 each transaction has an epoch of its own, and producing to a partition adds it (KIP-890).</summary>
    public const string TransactionVersionName = "transaction.version";

    public const short TransactionVersionMax = 2;

    /// <summary>Level 1 has the consumer groups of KIP-848.</summary>
    public const string GroupVersionName = "group.version";

    /// <summary>Level 1 has the streams groups of KIP-1071.</summary>
    public const string StreamsVersionName = "streams.version";

    /// <summary>The share groups of KIP-932, which are not served yet. A controller only keeps the level.</summary>
    public const string ShareVersionName = "share.version";

    private const short ShareVersionMax = 2;

    public const short KRaftVersionMax = 1;

    /// <summary>In the order of their names.</summary>
    public static IReadOnlyList<(string Name, short Min, short Max)> Supported { get; } =
    [
        (ClusterView.EligibleLeaderReplicas, 0, 1),
        (GroupVersionName, 0, 1),
        (KRaftVersionName, 0, KRaftVersionMax),
        (MetadataVersionName, MetadataVersions.Oldest, MetadataVersions.Newest),
        (StreamsVersionName, 0, 1),
        (TransactionVersionName, 0, TransactionVersionMax),
    ];

    public static bool Supports(string feature, short level) =>
        Supported.Any(known => known.Name == feature && level >= known.Min && level <= known.Max);

    /// <summary>Null if a node can work in a cluster with these levels; otherwise the failure that ends the node.</summary>
    public static FeatureLevelException? FaultOf(IEnumerable<KeyValuePair<string, short>> levels, bool isBroker)
    {
        var unsupported = levels.Where(level => !IsUsable(level.Key, level.Value, isBroker)).ToList();
        if (unsupported.Count == 0)
            return null;
        var version = unsupported.Find(level => level.Key == MetadataVersionName).Value;
        var lowered = string.Join(' ', unsupported.Select(level => $"--feature {level.Key}={HighestOf(level.Key)}"));
        var wayOut = version switch
        {
            > MetadataVersions.Newest =>
                "Kafka cannot lower that level, so run Kafka on this node, or copy the topics to a new cluster with MirrorMaker",
            > 0 => "Raise the level on a running Kafka first: kafka-features upgrade --release-version 3.3",
            _ => $"Lower them on a running Kafka first: kafka-features downgrade {lowered}",
        };
        var named = unsupported.Select(level => $"{level.Key} {level.Value} (this node: {HighestOf(level.Key)})");
        return new FeatureLevelException(
            $"The cluster has feature levels that this node does not support: {string.Join(", ", named)}. {wayOut}."
        );
    }

    /// <summary>
    /// Throws <see cref="FeatureLevelException"/> at a metadata.version whose records this node may misread. Other levels count only at the
    /// end of the log, because a later record may change them.
    /// </summary>
    public static IMetadataRecord Readable(IMetadataRecord record) =>
        record is FeatureLevelRecord { Name: MetadataVersionName, FeatureLevel: > MetadataVersions.Newest } newer
            ? throw FaultOf([new(newer.Name, newer.FeatureLevel)], isBroker: false)!
            : record;

    private static bool IsUsable(string feature, short level, bool isBroker) =>
        level == 0 || Supports(feature, level) || (!isBroker && feature == ShareVersionName && level <= ShareVersionMax);

    private static short HighestOf(string feature) => Supported.FirstOrDefault(known => known.Name == feature).Max;

    /// <summary>The levels of a new cluster whose directory specifies none.</summary>
    public static IReadOnlyList<(string Name, short Level)> Finalized { get; } = DefaultsOf(MetadataVersions.Newest);

    /// <summary>The supported levels that Kafka gives a new cluster of this metadata.version, including those at 0.</summary>
    public static IReadOnlyList<(string Name, short Level)> DefaultsOf(short metadataVersion)
    {
        return
        [
            (MetadataVersionName, metadataVersion),
            (ClusterView.EligibleLeaderReplicas, From(MetadataVersions.EligibleLeadersByDefault, 1)),
            (GroupVersionName, From(MetadataVersions.ConsumerGroups, 1)),
            (StreamsVersionName, From(MetadataVersions.StreamsGroups, 1)),
            (TransactionVersionName, From(MetadataVersions.TransactionEpochs, TransactionVersionMax)),
        ];

        short From(short first, short level) => metadataVersion >= first ? level : (short)0;
    }

    /// <summary>Null if a cluster of this metadata.version can have the level; otherwise the end of a sentence.</summary>
    public static string? UnmetNeedOf(string feature, short level, short metadataVersion) =>
        feature == ClusterView.EligibleLeaderReplicas && level > 0 && metadataVersion < MetadataVersions.EligibleLeaders
            ? $"needs {MetadataVersionName} {MetadataVersions.NameOf(MetadataVersions.EligibleLeaders)}"
            : null;
}

/// <summary>This node must not take part in a cluster with such feature levels. The message names them, and the way out.</summary>
public sealed class FeatureLevelException(string message) : IOException(message);

/// <summary>
/// The records that the first active controller of a new cluster writes: those of its bootstrap.checkpoint, or the default feature levels.
/// </summary>
internal static class BootstrapRecords
{
    /// <summary>Throws <see cref="FeatureLevelException"/> for a feature level that this node does not support.</summary>
    public static IReadOnlyList<IMetadataRecord> Of(ControllerDefaults defaults)
    {
        IReadOnlyList<IMetadataRecord> given = defaults.BootstrapRecords
            ?? [.. FeatureLevels.Finalized.Select(level => new FeatureLevelRecord { Name = level.Name, FeatureLevel = level.Level })];
        var levels = given.OfType<FeatureLevelRecord>().ToList();
        if (levels.TrueForAll(level => level.Name != FeatureLevels.MetadataVersionName))
            throw new FeatureLevelException($"The bootstrap records of this cluster do not specify {FeatureLevels.MetadataVersionName}.");
        var unsupported = levels.FindAll(level => level.FeatureLevel != 0 && !FeatureLevels.Supports(level.Name, level.FeatureLevel));
        if (unsupported.Count > 0)
        {
            var formatted = string.Join(", ", unsupported.Select(level => $"{level.Name} {level.FeatureLevel}"));
            var supported = string.Join(", ", FeatureLevels.Finalized.Select(level => $"{level.Name} {level.Level}"));
            throw new FeatureLevelException(
                $"This node was formatted with {formatted}, but supports only {supported}. "
                    + "The cluster has no data yet: empty the directories, and run \"logcluster format\"."
            );
        }

        return [.. given, .. defaults.FirstUsers, .. EligibleLeaders.RecordsToEnable(MetadataImage.Empty, defaults.Config, levels)];
    }
}
