using System.Collections.Immutable;
using LogCluster.Rules;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Explains why a cluster lacks a <see cref="ReleaseLevel"/>. Each obstacle is a clause that follows "because", and names its remedy. Pure.
/// </summary>
public static class ReleaseLevels
{
    /// <summary>Returns why the features of a release are unavailable; null if the cluster has its level.</summary>
    public static string? FindObstacle(this MetadataImage image, ReleaseLevel release) =>
        image.IsFinalizedAt(release) ? null : image.FindKafkaBroker() ?? DescribeLevel(image);

    /// <summary>Returns a description of a registered Apache Kafka broker, running or stopped; null if there is none.</summary>
    public static string? FindKafkaBroker(this MetadataImage image) =>
        image.Brokers.Values.FirstOrDefault(broker => IsKafka(broker.Features)) is { } kafka
            ? $"broker {kafka.Id} runs Apache Kafka; migrate it to LogCluster, or remove it with logctl cluster forget {kafka.Id} --execute"
            : null;

    /// <summary>Returns whether a node that has registered with these features supports a release level.</summary>
    public static bool Supports(ImmutableSortedDictionary<string, FeatureRange> features, ReleaseLevel release) =>
        features.GetValueOrDefault(SupportedFeatures.Own.Name).Contains((short)release);

    /// <summary>Returns whether a node that has registered with these features runs Apache Kafka.</summary>
    internal static bool IsKafka(ImmutableSortedDictionary<string, FeatureRange> features) =>
        !features.ContainsKey(SupportedFeatures.Own.Name);

    private static string DescribeLevel(MetadataImage image) =>
        image.IsFinalizedAt(ReleaseLevel.V011)
            ? $"the upgrade is not finalized; run {SupportedFeatures.FinalizeOwnCommand}"
            : "a controller may still run Apache Kafka; migrate every controller to LogCluster. If all are migrated, run "
                + SupportedFeatures.FinalizeOwnCommand;
}
