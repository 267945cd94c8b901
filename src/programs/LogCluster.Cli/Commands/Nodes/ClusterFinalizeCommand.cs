using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary>
/// <c>logctl cluster finalize</c>: completes an upgrade by raising the feature levels (KIP-584). Until then, nodes write formats that the
/// previous version can read, so rollback remains possible.
/// </summary>
internal static class ClusterFinalizeCommand
{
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
            var upgrade = new FeatureUpgrade(context.Admin);
            var raises = await upgrade.PlanAsync(selected);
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
                await upgrade.ApplyAsync(raises);
            else
                ExecuteOption.Remind(context, execute);
        });
    }
}
