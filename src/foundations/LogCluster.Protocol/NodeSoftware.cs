using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Protocol;

/// <summary>The software that a node runs, as detected from its ApiVersions response. Immutable.</summary>
/// <param name="Version">The release. For Kafka, only the major and minor numbers; null if the release is too new to recognize.</param>
public sealed record NodeSoftware(bool IsKafka, string? Version)
{
    /// <summary>The first version of ApiVersions that lists all features. Kafka has it from 3.9 on.</summary>
    public const short RequestVersion = 4;

    public string Name => IsKafka ? "Kafka" : "LogCluster";

    /// <summary>Creates an ApiVersions request that both Kafka and LogCluster nodes serve without authorization or logging.</summary>
    public static ApiVersionsRequest NewRequest() =>
        new()
        {
            ClientSoftwareName = "logcluster",
            ClientSoftwareVersion = "0",
            WantsProgram = true,
        };

    /// <summary>Identifies a node's software from its response to <see cref="NewRequest"/>. Returns null for an error response.</summary>
    public static NodeSoftware? Of(ApiVersionsResponse response)
    {
        if (response.ErrorCode != ErrorCode.None)
            return null;
        if (response.LogClusterVersion.Length > 0)
            return new(IsKafka: false, response.LogClusterVersion);
        var newest = response.SupportedFeatures.Find(feature => feature.Name == "metadata.version")?.MaxVersion ?? 0;
        var release = SupportedFeatures.MetadataVersionNames.ElementAtOrDefault(newest - SupportedFeatures.OldestMetadataVersion);
        return new(IsKafka: true, release?.Split('-')[0]);
    }
}
