using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// The <c>metadata.version</c> levels that Kafka 4.4 supports (KIP-778). The constants give the first level with each capability.
/// </summary>
public static class MetadataVersions
{
    public const string FeatureName = "metadata.version";

    public const short Oldest = SupportedFeatures.OldestMetadataVersion;
    public const short ZooKeeperMigration = 8;
    public const short Scram = 11;
    public const short DelegationTokens = 14;
    public const short ControllerRegistration = 15;
    public const short DirectoryAssignment = 17;
    public const short ConsumerGroups = 22;
    public const short EligibleLeaders = 23;
    public const short TransactionEpochs = 24;
    public const short EligibleLeadersByDefault = 26;
    public const short ShareGroups = 28;
    public const short StreamsGroups = 29;
    public const short CordonedDirectories = 30;
    public const short DeadLetters = 31;
    public const short NetworksInAcls = 32;
    public const short ControllerRemoval = 33;
    public const short Newest = SupportedFeatures.NewestMetadataVersion;

    public static string NameOf(short level) => SupportedFeatures.MetadataVersionNames[level - Oldest];

    /// <summary>Returns the metadata.version level for a release name such as 4.3, 4.3.1 or 4.3-IV0; null if it is unknown.</summary>
    public static short? Find(string release)
    {
        var wanted = string.Join('.', release.Split('.').Take(2));
        var index = SupportedFeatures.MetadataVersionNames.ToList().FindLastIndex(name => name == wanted || name.Split('-')[0] == wanted);
        return index < 0 ? null : (short)(Oldest + index);
    }

    /// <summary>
    /// Returns UNSUPPORTED_VERSION, with upgrade instructions, if the cluster's metadata.version is below the required level; otherwise
    /// null.
    /// </summary>
    public static Fault? Require(this MetadataImage image, short level, string ability) =>
        image.MetadataVersion >= level
            ? null
            : new(ErrorCode.UnsupportedVersion, $"{ability} requires {FeatureName} {NameOf(level)}. Raise it: logctl cluster finalize.");
}
