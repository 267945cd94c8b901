using LogCluster.Admin;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary>
/// <c>logctl cluster finalize</c>: the last step of an upgrade. Until then every node writes what the former version understands, so the
/// upgrade can be rolled back (KIP-584).
/// </summary>
internal static class ClusterFinalizeCommand
{
    /// <summary>The feature that moves the list of controllers into the log, which is a decision of its own (KIP-853).</summary>
    private const string KRaftVersion = "kraft.version";

    public static LogctlCommand Create(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "finalize",
            "Finalize a rolling upgrade by raising the feature levels to the highest that all nodes support. This prevents a rollback.",
            "logctl cluster finalize",
            "logctl cluster finalize --execute"
        )
        {
            execute,
        }.WithChange(common, async context =>
        {
            var raises = await FindRaisesAsync(context.Admin);
            using (var rows = context.Rows("feature", "level", "raisedTo"))
            {
                foreach (var (feature, level, possible) in raises)
                    rows.Write(feature, (int)level, (int)possible);
            }

            if (raises.Exists(raise => raise.Feature == SupportedFeatures.Own.Name && raise.Possible >= (short)ReleaseLevel.V011))
            {
                await context.Output.FlushAsync(context.Cancellation);
                foreach (var (user, change) in await new ManagementClient(context.Cluster).PreviewUpgradeAsync())
                    CommandContext.Errors.WriteLine(SafeText.Escape($"After finalizing, user {user} {change}."));
            }
            if (raises.Count == 0)
                CommandContext.Errors.WriteLine("Every feature has the highest level that all nodes support.");
            else if (context.Get(execute))
                await RaiseAsync(context.Admin, raises);
            else
                ExecuteOption.Remind(context, execute);
        });
    }

    private static async Task<List<(string Feature, short Level, short Possible)>> FindRaisesAsync(AdminClient admin)
    {
        var nodes = new List<ApiVersionsResponse>();
        foreach (var (broker, _, responds) in await admin.Nodes.DescribeBrokersAsync())
        {
            if (!responds)
                throw new LogctlException($"Broker {broker.Id} does not respond, so its feature levels are unknown. Start it first.");
            nodes.Add(await (await admin.Cluster.ConnectAsync(broker.Id)).DescribeFeaturesAsync());
        }

        // A feature at level 0 is not among the finalized ones.
        var levels = nodes[0]
            .FinalizedFeatures.ToDictionary(feature => feature.Name, feature => feature.MaxVersionLevel, StringComparer.Ordinal);
        return
        [
            .. nodes[0]
                .SupportedFeatures.Where(feature => feature.Name != KRaftVersion)
                .Select(feature =>
                    (feature.Name, levels.GetValueOrDefault(feature.Name), Possible: nodes.Min(node => MaxOf(node, feature.Name)))
                )
                .Where(raise => raise.Possible > raise.Item2)
                .OrderBy(raise => raise.Name, StringComparer.Ordinal),
        ];
    }

    private static short MaxOf(ApiVersionsResponse node, string feature) =>
        node.SupportedFeatures.Find(supported => supported.Name == feature)?.MaxVersion ?? 0;

    private static async Task RaiseAsync(AdminClient admin, List<(string Feature, short Level, short Possible)> raises)
    {
        var controller = await admin.Cluster.ControllerAsync();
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
