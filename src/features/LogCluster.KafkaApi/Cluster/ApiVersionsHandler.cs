using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Rules;

namespace LogCluster.KafkaApi.Cluster;

/// <summary>
/// Handles ApiVersions 0-5: returns the listener's APIs and the feature levels. <see cref="ApiTable"/> responds to higher versions. From
/// version 3, clients must send a software name that is valid in metrics (KIP-511). From version 5, they may specify the expected node
/// (KIP-1242).
/// </summary>
/// <param name="version">The version of this binary.</param>
public sealed class ApiVersionsHandler(
    MetadataCache metadata,
    RaftDriver raft,
    NodeId self,
    string clusterId,
    bool isController,
    string version
) : ApiHandler<ApiVersionsRequest, ApiVersionsResponse>
{
    protected override Admission Authorize(ApiVersionsRequest request, RequestContext context) => Allowed;

    protected override ValueTask<ApiVersionsResponse?> HandleAsync(ApiVersionsRequest request, RequestContext context)
    {
        if (context.Version >= 3 && !(IsSoftwareName(request.ClientSoftwareName) && IsSoftwareName(request.ClientSoftwareVersion)))
            return new(new ApiVersionsResponse { ErrorCode = ErrorCode.InvalidRequest });
        if (request.ClusterId is null != (request.NodeId == NodeId.None.Value))
            return new(new ApiVersionsResponse { ErrorCode = ErrorCode.InvalidRequest });
        if (request.ClusterId is not null && !isController && (request.ClusterId, request.NodeId) != (clusterId, self.Value))
            return new(new ApiVersionsResponse { ErrorCode = ErrorCode.RebootstrapRequired });
        var image = metadata.Current;
        var supported = request.WantsProgram ? SupportedFeatures.WithOwn : SupportedFeatures.All;
        var finalized =
            request.WantsProgram && image.OwnLevel > 0
                ? Finalized(image).SetItem(SupportedFeatures.Own.Name, image.OwnLevel)
                : Finalized(image);
        return new(
            new ApiVersionsResponse
            {
                ApiKeys = [.. context.Table.Offered.Select(ApiTable.Describe)],
                SupportedFeatures =
                [
                    .. supported.Where(feature => feature.Max > 0 && (feature.Min > 0 || context.Version >= 4)).Select(Describe),
                ],
                LogClusterVersion = request.WantsProgram ? version : "",
                FinalizedFeaturesEpoch = image.NextOffset - 1,
                FinalizedFeatures =
                [
                    .. finalized.Select(feature => new ApiVersionsResponse.FinalizedFeatureKey
                    {
                        Name = feature.Key,
                        MinVersionLevel = feature.Value,
                        MaxVersionLevel = feature.Value,
                    }),
                ],
            }
        );
    }

    /// <summary>Returns the finalized feature levels from the metadata, plus the controller quorum's kraft.version.</summary>
    private ImmutableSortedDictionary<string, short> Finalized(MetadataImage image) =>
        raft.Voters.KRaftVersion is var level and > 0 ? image.Features.SetItem(FeatureLevels.KRaftVersionName, level) : image.Features;

    private static ApiVersionsResponse.SupportedFeatureKey Describe((string Name, short Min, short Max) feature) =>
        new()
        {
            Name = feature.Name,
            MinVersion = feature.Min,
            MaxVersion = feature.Max,
        };

    /// <summary>Returns whether a name contains only letters, digits, '-' and '.', and begins and ends with a letter or digit.</summary>
    private static bool IsSoftwareName(string name) =>
        name.Length > 0
        && char.IsAsciiLetterOrDigit(name[0])
        && char.IsAsciiLetterOrDigit(name[^1])
        && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.');
}
