using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Defines the cluster features and their levels (KIP-584). Only supported features are listed, because clients use the list to select
/// their behavior.
/// </summary>
public static class FeatureLevels
{
    public const string MetadataVersionName = MetadataVersions.FeatureName;

    /// <summary>
    /// The feature that enables dynamic voters (KIP-853). The quorum's voter set stores its level, not the metadata image. It is 0 with
    /// statically configured voters.
    /// </summary>
    public const string KRaftVersionName = "kraft.version";

    /// <summary>
    /// The feature for the protocol of transactions. At level 2 each transaction has an epoch of its own, and producing to a partition adds
    /// it (KIP-890).
    /// </summary>
    public const string TransactionVersionName = "transaction.version";

    public const short TransactionVersionMax = 2;

    /// <summary>The feature whose level 1 enables the consumer group protocol (KIP-848).</summary>
    public const string GroupVersionName = "group.version";

    /// <summary>The feature whose level 1 enables streams groups (KIP-1071).</summary>
    public const string StreamsVersionName = "streams.version";

    /// <summary>The feature whose level 1 enables share groups (KIP-932). Level 2 adds their dead-letter queues (KIP-1191).</summary>
    public const string ShareVersionName = "share.version";

    public const short DeadLettersShareVersion = 2;

    public const short KRaftVersionMax = 1;

    /// <summary>
    /// Returns the exception that terminates this node if it does not support the cluster's feature levels; otherwise null.
    /// </summary>
    public static FeatureLevelException? FaultOf(IEnumerable<KeyValuePair<string, short>> levels)
    {
        var used = levels.Where(level => level.Value != 0).ToList();
        if (FaultOfOwn(used.Find(level => level.Key == SupportedFeatures.Own.Name).Value) is { } fault)
            return new(fault);
        var unsupported = used.FindAll(level => !SupportedFeatures.Contains(level.Key, level.Value));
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
    /// Checks that this node can read the records that follow this record, and returns it unchanged. Throws
    /// <see cref="FeatureLevelException"/> at a metadata.version whose records this node may misread. Other levels count only at the end of
    /// the log, because a later record may change them.
    /// </summary>
    public static IMetadataRecord Readable(IMetadataRecord record) =>
        record is FeatureLevelRecord { Name: MetadataVersionName, FeatureLevel: > MetadataVersions.Newest } newer
            ? throw FaultOf([new(newer.Name, newer.FeatureLevel)])!
            : record;

    /// <summary>
    /// Builds the record that sets the level of <see cref="SupportedFeatures.Own"/>. Kafka reads it as a repetition of the current
    /// metadata.version.
    /// </summary>
    internal static FeatureLevelRecord RecordOfOwn(short level, short metadataVersion) =>
        new()
        {
            Name = MetadataVersionName,
            FeatureLevel = metadataVersion,
            OwnLevel = level,
        };

    private static string? FaultOfOwn(short level) =>
        level > SupportedFeatures.Own.Max
            ? $"The cluster has {SupportedFeatures.Own.Name} {level} (this node: {SupportedFeatures.Own.Max}). "
                + "A finalized upgrade cannot be rolled back, so install the newer version on this node."
            : null;

    private static short HighestOf(string feature) => SupportedFeatures.All.FirstOrDefault(known => known.Name == feature).Max;

    /// <summary>The default feature levels of a new cluster, used if formatting specified none.</summary>
    public static IReadOnlyList<(string Name, short Level)> Finalized { get; } = DefaultsOf(MetadataVersions.Newest);

    /// <summary>
    /// Returns Kafka's default feature levels for a new cluster with this metadata.version, including features at level 0.
    /// </summary>
    public static IReadOnlyList<(string Name, short Level)> DefaultsOf(short metadataVersion)
    {
        return
        [
            (MetadataVersionName, metadataVersion),
            (ClusterView.EligibleLeaderReplicas, From(MetadataVersions.EligibleLeadersByDefault, 1)),
            (GroupVersionName, From(MetadataVersions.ConsumerGroups, 1)),
            (
                ShareVersionName,
                Math.Max(From(MetadataVersions.ShareGroups, 1), From(MetadataVersions.DeadLetters, DeadLettersShareVersion))
            ),
            (StreamsVersionName, From(MetadataVersions.StreamsGroups, 1)),
            (TransactionVersionName, From(MetadataVersions.TransactionEpochs, TransactionVersionMax)),
        ];

        short From(short first, short level) => metadataVersion >= first ? level : (short)0;
    }

    /// <summary>
    /// Describes the metadata.version that a feature level requires, as the end of a sentence; null if the requirement is met.
    /// </summary>
    public static string? UnmetNeedOf(string feature, short level, short metadataVersion) =>
        feature == ClusterView.EligibleLeaderReplicas && level > 0 && metadataVersion < MetadataVersions.EligibleLeaders
            ? $"needs {MetadataVersionName} {MetadataVersions.NameOf(MetadataVersions.EligibleLeaders)}"
            : null;
}

/// <summary>Terminates a node that does not support its cluster's feature levels. The message names the levels and the remedy.</summary>
public sealed class FeatureLevelException(string message) : IOException(message);

/// <summary>
/// The records that the first active controller of a new cluster writes: those of its bootstrap.checkpoint, or the default feature levels.
/// </summary>
internal static class BootstrapRecords
{
    /// <summary>
    /// Returns the first records of a new cluster. Throws <see cref="FeatureLevelException"/> for a feature level that this node does not
    /// support.
    /// </summary>
    public static IReadOnlyList<IMetadataRecord> Of(ControllerDefaults defaults)
    {
        IReadOnlyList<IMetadataRecord> given = defaults.BootstrapRecords
            ?? [.. FeatureLevels.Finalized.Select(level => new FeatureLevelRecord { Name = level.Name, FeatureLevel = level.Level })];
        var levels = given.OfType<FeatureLevelRecord>().ToList();
        if (levels.TrueForAll(level => level.Name != FeatureLevels.MetadataVersionName))
            throw new FeatureLevelException($"The bootstrap records of this cluster do not specify {FeatureLevels.MetadataVersionName}.");
        var unsupported = levels.FindAll(level => level.FeatureLevel != 0 && !SupportedFeatures.Contains(level.Name, level.FeatureLevel));
        if (unsupported.Count > 0)
        {
            var formatted = string.Join(", ", unsupported.Select(level => $"{level.Name} {level.FeatureLevel}"));
            var supported = string.Join(", ", FeatureLevels.Finalized.Select(level => $"{level.Name} {level.Level}"));
            throw new FeatureLevelException(
                $"This node was formatted with {formatted}, but supports only {supported}. "
                    + "The cluster has no data yet: empty the directories, and run \"logcluster format\"."
            );
        }

        // A new cluster has no older release to roll back to.
        var withOwnLevel = given.Select(record =>
            record is FeatureLevelRecord { Name: FeatureLevels.MetadataVersionName } version
                ? FeatureLevels.RecordOfOwn(SupportedFeatures.Own.Max, version.FeatureLevel)
                : record
        );
        return
        [
            .. withOwnLevel,
            .. defaults.InitialUsers,
            .. EligibleLeaders.RecordsToEnable(MetadataImage.Empty, defaults.Config, levels, storesOrigin: true),
        ];
    }
}
