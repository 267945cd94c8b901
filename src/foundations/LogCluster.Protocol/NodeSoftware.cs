using LogCluster.Core;
using LogCluster.Rules;

namespace LogCluster.Protocol;

/// <summary>The program that a node runs, as its response to ApiVersions shows. Immutable.</summary>
/// <param name="Version">Of Kafka only the first two numbers, and null for a release that is newer than this binary knows.</param>
public sealed record NodeSoftware(bool IsKafka, string? Version)
{
    /// <summary>The first version of ApiVersions that lists all features. Kafka has it from 3.9 on.</summary>
    public const short RequestVersion = 4;

    public string Name => IsKafka ? "Kafka" : "LogCluster";

    /// <summary>A request that every node of either binary serves without a permission and without a line in its log.</summary>
    public static ApiVersionsRequest NewRequest() =>
        new()
        {
            ClientSoftwareName = "logcluster",
            ClientSoftwareVersion = "0",
            WantsProgram = true,
        };

    /// <summary>Reads the response to <see cref="NewRequest"/>. Null if it has an error.</summary>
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
