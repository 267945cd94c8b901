using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Migrations;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides UpdateFeatures (KIP-584): it applies all changes of a request or none. It never lowers metadata.version. kraft.version belongs
/// to the voters: the quorum raises it after this check has passed.
/// </summary>
internal sealed class FeatureUpdate(MetadataImage image, ControllerDefaults defaults, QuorumLevel quorum)
{
    private const sbyte Upgrade = 1;
    private const sbyte SafeDowngrade = 2;
    private const sbyte UnsafeDowngrade = 3;

    public MetadataDecision<UpdateFeaturesResponse> Decide(UpdateFeaturesRequest request)
    {
        var response = new UpdateFeaturesResponse { ErrorMessage = null };
        var records = new List<FeatureLevelRecord>();
        var metadataVersion = request.FeatureUpdates.Find(update => update.Feature == FeatureLevels.MetadataVersionName)?.MaxVersionLevel
            ?? image.MetadataVersion;
        foreach (var update in request.FeatureUpdates)
        {
            if (FeatureLevels.UnmetNeedOf(update.Feature, update.MaxVersionLevel, metadataVersion) is { } need)
                return new(Reject($"{update.Feature} {need}."), []);
            // Version 0 has a flag instead of the type.
            var type = update.AllowDowngrade ? SafeDowngrade : update.UpgradeType;
            if (FaultOf(update.Feature, update.MaxVersionLevel, type) is { } fault)
                return new(Reject(fault), []);
            response.Results.Add(new() { Feature = update.Feature, ErrorMessage = "NONE" });
            // Our level is written even if it is unchanged, for the nodes that have lost it in a Kafka snapshot.
            if (update.Feature == SupportedFeatures.Own.Name)
                records.Add(FeatureLevels.RecordOfOwn(update.MaxVersionLevel, metadataVersion));
            else if (update.Feature != FeatureLevels.KRaftVersionName && LevelOf(update.Feature) != update.MaxVersionLevel)
                records.Add(new() { Name = update.Feature, FeatureLevel = update.MaxVersionLevel });
        }

        var migration = records.Exists(level => level.OwnLevel > image.OwnLevel) ? MetadataMigration.RecordsOf(image, defaults.Config) : [];
        return new(response, request.ValidateOnly ? [] : [.. records, .. migration, .. RecordsAfter(records)]);
    }

    /// <summary>Returns the changes of the stored <c>min.insync.replicas</c> that new feature levels require.</summary>
    private IEnumerable<IMetadataRecord> RecordsAfter(List<FeatureLevelRecord> levels)
    {
        var wasFinalized = image.IsFinalizedAt(ReleaseLevel.V013);
        var finalizes = !wasFinalized && levels.Exists(level => level.OwnLevel >= (short)ReleaseLevel.V013);
        var records = EligibleLeaders.RecordsToEnable(image, defaults.Config, levels, storesOrigin: wasFinalized || finalizes);
        return finalizes && StoredMinInSync.AtFinalization(image, defaults.Config) is { } origin ? records.Append(origin) : records;
    }

    private NodeId Controller => defaults.Self;

    private short LevelOf(string feature) =>
        feature == FeatureLevels.KRaftVersionName ? quorum.KRaftVersion
        : feature == SupportedFeatures.Own.Name ? image.OwnLevel
        : image.Features.GetValueOrDefault(feature);

    private string? FaultOf(string feature, short level, sbyte type)
    {
        var invalid = $"Invalid update version {level} for feature {Excerpt.Of(feature)}. ";
        if (type is not (Upgrade or SafeDowngrade or UnsafeDowngrade))
            return invalid + "The controller does not support the given upgrade type.";
        if (level < 0)
            return invalid + "A feature version cannot be less than 0.";
        var supported = SupportedFeatures.WithOwn.FirstOrDefault(known => known.Name == feature);
        if (supported.Name is null)
            return invalid + $"Local controller {Controller} does not support this feature.";
        if (level < supported.Min || level > supported.Max)
            return invalid + $"Local controller {Controller} only supports versions {supported.Min}-{supported.Max}";
        if (FaultOfOtherNodes(feature, level) is { } other)
            return invalid + other;
        if (level < LevelOf(feature) && type == Upgrade)
            return invalid
                + "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.";
        if (level > LevelOf(feature) && type != Upgrade)
            return invalid + "Can't downgrade to a newer version.";
        if (level == LevelOf(feature))
            return null;
        return feature switch
        {
            FeatureLevels.MetadataVersionName => FaultOfMetadataVersion(feature, level, type),
            FeatureLevels.KRaftVersionName when level < LevelOf(feature) => invalid + "Can't downgrade the version of this feature.",
            FeatureLevels.KRaftVersionName => quorum.UpgradeFault,
            _ when feature == SupportedFeatures.Own.Name && FaultOfOwn(level) is { } fault => invalid + fault,
            _ => null,
        };
    }

    private string? FaultOfOwn(short level) =>
        level < image.OwnLevel ? "This level cannot be lowered. A rollback to Apache Kafka does not require that."
        : level < (short)ReleaseLevel.V011 ? $"The lowest supported level is {(short)ReleaseLevel.V011}."
        : null;

    private string? FaultOfMetadataVersion(string feature, short level, sbyte type)
    {
        if (level > LevelOf(feature))
            return null;
        return type == UnsafeDowngrade
            ? $"Unsafe {feature} downgrade from {LevelOf(feature)} to {level} is not supported in this version."
            : $"Unsupported {feature} downgrade from {LevelOf(feature)} to {level}. "
                + "Refusing to perform the requested downgrade because it might delete metadata information.";
    }

    /// <summary>
    /// Returns an error if any other registered node does not support the level. An unlisted feature is unsupported. Level 0 disables a
    /// feature, and is always accepted.
    /// </summary>
    private string? FaultOfOtherNodes(string feature, short level)
    {
        var nodes = image
            .Controllers.Values.Where(node => node.Id != Controller)
            .Select(node => (Name: $"Controller {node.Id}", node.Features))
            .Concat(image.Brokers.Values.Select(node => (Name: $"Broker {node.Id}", node.Features)));
        foreach (var (name, features) in nodes)
        {
            if (!features.TryGetValue(feature, out var range))
            {
                if (level != 0)
                    return $"{name} does not support this feature.";
            }
            else if (level != 0 && !range.Contains(level))
            {
                return $"{name} only supports versions {range.Min}-{range.Max}";
            }
        }

        return null;
    }

    private static UpdateFeaturesResponse Reject(string fault) =>
        new()
        {
            ErrorCode = ErrorCode.InvalidUpdateVersion,
            ErrorMessage = $"The update failed for all features since the following feature had an error: {fault}",
        };
}

/// <summary>The quorum's current level of <see cref="FeatureLevels.KRaftVersionName"/>, which the metadata image does not store.</summary>
/// <param name="UpgradeFault">Why the quorum cannot raise that level now; null when it can.</param>
public readonly record struct QuorumLevel(short KRaftVersion, string? UpgradeFault);
