using System.Collections.Immutable;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Migrations;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides the records that set <see cref="SupportedFeatures.Own"/> during a migration from Apache Kafka, or from a release before the
/// <see cref="Target"/> level. Pure.
/// </summary>
public static class MigrationLevel
{
    /// <summary>
    /// The <c>logcluster.version</c> level of a cluster migrated from Kafka. Every supported release accepts this level, so rollbacks
    /// remain possible. Only an operator raises it further.
    /// </summary>
    public const ReleaseLevel Target = ReleaseLevel.V011;

    /// <summary>
    /// Returns whether the cluster is below the target level and eligible for the upgrade, apart from the check of its voters.
    /// </summary>
    public static bool IsDue(MetadataImage image) =>
        !image.IsFinalizedAt(Target) && image.Brokers.Values.All(broker => ReleaseLevels.Supports(broker.Features, Target));

    internal static MetadataDecision<bool> Raise(MetadataImage image, NodeConfig config) =>
        IsDue(image) ? new(true, RecordsToRaise(image, config)) : new(false, []);

    /// <summary>Returns the records that set the target level, and convert older metadata. They must share a batch.</summary>
    internal static IMetadataRecord[] RecordsToRaise(MetadataImage image, NodeConfig config) =>
        [FeatureLevels.RecordOfOwn((short)Target, image.MetadataVersion), .. MetadataMigration.RecordsOf(image, config)];

    /// <summary>
    /// Returns the record that restates <c>logcluster.version</c> when LogCluster replaces Kafka on a node. Kafka omits the level from its
    /// snapshots, so this node, and any node that fetched a snapshot from it, may have lost the level.
    /// </summary>
    /// <param name="previous">The features of the node's previous registration; null without one.</param>
    internal static IMetadataRecord[] RecordsToRepeat(
        MetadataImage image,
        ImmutableSortedDictionary<string, FeatureRange>? previous,
        List<Shared.Feature> current
    ) =>
        image.IsFinalizedAt(Target)
        && previous is not null
        && ReleaseLevels.IsKafka(previous)
        && current.Exists(feature => feature.Name == SupportedFeatures.Own.Name)
            ? [FeatureLevels.RecordOfOwn(image.OwnLevel, image.MetadataVersion)]
            : [];
}
