using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary>
/// <c>logctl cluster finalize</c>: completes an upgrade by raising the feature levels (KIP-584). Until then, nodes write formats that the
/// previous version can read, so rollback remains possible.
/// </summary>
internal static class ClusterFinalizeCommand
{
    /// <summary>
    /// The name of the feature that stores the voter set in the metadata log (KIP-853). Enabling it is a separate decision from finalizing
    /// an upgrade.
    /// </summary>
    private const string KRaftVersion = "kraft.version";

    public static LogctlCommand Create(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        var features = Parameter.Repeatable(
            "--feature",
            "NAME",
            "Raise only this feature. Raising logcluster.version alone preserves the rollback to Apache Kafka."
        );
        return new LogctlCommand(
            "finalize",
            "Finalize a rolling upgrade by raising the feature levels to the highest that all nodes support. This prevents a rollback.",
            "logctl cluster finalize",
            "logctl cluster finalize --execute",
            SupportedFeatures.FinalizeOwnCommand
        )
        {
            features,
            execute,
        }.WithChange(common, async context =>
        {
            var selected = context.Get(features)!;
            var raises = await FindRaisesAsync(context.Admin, selected);
            using (var rows = context.Rows("feature", "level", "raisedTo"))
            {
                foreach (var (feature, level, possible) in raises)
                    rows.Write(feature, (int)level, (int)possible);
            }

            if (raises.Count == 0)
                CommandContext.Errors.WriteLine(
                    $"Every {(selected is [] ? "" : "selected ")}feature has the highest level that all nodes support."
                );
            else if (context.Get(execute))
                await RaiseAsync(context.Admin, raises);
            else
                ExecuteOption.Remind(context, execute);
        });
    }

    private static async Task<List<(string Feature, short Level, short Possible)>> FindRaisesAsync(AdminClient admin, string[] selected)
    {
        var nodes = new List<ApiVersionsResponse>();
        foreach (var (broker, _, responds) in await admin.Nodes.DescribeBrokersAsync())
        {
            if (!responds)
                throw new LogctlException($"Broker {broker.Id} does not respond, so its feature levels are unknown. Start it first.");
            nodes.Add(await (await admin.Cluster.ConnectAsync(broker.Id)).DescribeFeaturesAsync());
            if (Array.Find(selected, feature => MaxOf(nodes[^1], feature) == 0) is { } unknown)
                throw new LogctlException(
                    unknown == SupportedFeatures.Own.Name
                        ? $"Broker {broker.Id} runs Apache Kafka, which does not support {unknown}. Migrate it to LogCluster first."
                        : $"Broker {broker.Id} has no feature {unknown}. To list the features, run: logctl cluster describe --features"
                );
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

    private static async Task RaiseAsync(AdminClient admin, List<(string Feature, short Level, short Possible)> raises)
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
