using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Operations;

/// <summary>Raises feature levels to the highest that all brokers support (KIP-584).</summary>
public sealed class FeatureUpgrade(AdminClient admin)
{
    /// <summary>
    /// The name of the feature that stores the voter set in the metadata log (KIP-853). Enabling it is a separate decision from finalizing
    /// an upgrade.
    /// </summary>
    private const string KRaftVersion = "kraft.version";

    /// <summary>Finds the levels that can be raised, for the selected features or for all.</summary>
    public async Task<List<(string Feature, short Level, short Possible)>> PlanAsync(string[] selected)
    {
        var nodes = new List<ApiVersionsResponse>();
        foreach (var (broker, _, responds) in await admin.Nodes.DescribeBrokersAsync())
        {
            if (!responds)
                throw new AdminException($"Broker {broker.Id} does not respond, so its feature levels are unknown. Start it first.");
            nodes.Add(await (await admin.Cluster.ConnectAsync(broker.Id)).DescribeFeaturesAsync());
            if (Array.Find(selected, feature => MaxOf(nodes[^1], feature) == 0) is { } unknown)
                throw unknown == SupportedFeatures.Own.Name
                    ? new AdminException(
                        $"Broker {broker.Id} runs Apache Kafka, which does not support {unknown}. Migrate it to LogCluster first."
                    )
                    : new AdminException($"Broker {broker.Id} has no feature {unknown}.", AdminFault.FeatureUnknown);
        }

        var names = selected is []
            ? nodes[0].SupportedFeatures.Select(feature => feature.Name).Where(name => name != KRaftVersion)
            : selected;
        return
        [
            .. names
                .Distinct(StringComparer.Ordinal)
                .Order(StringComparer.Ordinal)
                .Select(name => (name, Level: nodes.Min(node => LevelOf(node, name)), Possible: nodes.Min(node => MaxOf(node, name))))
                .Where(raise => raise.Possible > raise.Level),
        ];
    }

    /// <summary>Returns a feature's finalized level; 0 if the node does not list it.</summary>
    private static short LevelOf(ApiVersionsResponse node, string feature) =>
        node.FinalizedFeatures.Find(finalized => finalized.Name == feature)?.MaxVersionLevel ?? 0;

    private static short MaxOf(ApiVersionsResponse node, string feature) =>
        node.SupportedFeatures.Find(supported => supported.Name == feature)?.MaxVersion ?? 0;

    public async Task ApplyAsync(List<(string Feature, short Level, short Possible)> raises)
    {
        var controller = await admin.Cluster.Quorum.ConnectAsync();
        using var response = await controller.SendAsync(
            new UpdateFeaturesRequest
            {
                TimeoutMs = admin.Cluster.TimeoutMs,
                FeatureUpdates = raises.ConvertAll(raise => new UpdateFeaturesRequest.FeatureUpdateKey
                {
                    Feature = raise.Feature,
                    MaxVersionLevel = raise.Possible,
                }),
            }
        );
        response.Body.ErrorCode.ThrowIfError("Feature levels", response.Body.ErrorMessage);
    }
}
