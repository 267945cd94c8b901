using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster adopt-store</c>: accepts an object store that the brokers cannot verify.</summary>
internal static class ClusterAdoptStoreCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var broker = new Argument<int>("broker") { Description = "A broker that is configured with the correct object store." };
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "adopt-store",
            "Adopt a broker's object store for tiered storage, even if segments are missing from it.",
            "logctl cluster adopt-store 1",
            "logctl cluster adopt-store 1 --execute"
        )
        {
            broker,
            execute,
        }.WithChange(common, async context =>
        {
            var adoption = new StoreAdoption(context.Admin, new(context.Get(broker)));
            var store = await adoption.PlanAsync();
            if (await adoption.FindProblemAsync() is { } problem)
            {
                CommandContext.Errors.WriteLine(SafeText.Escape($"Warning: on broker {context.Get(broker)}, {problem}"));
                CommandContext.Errors.WriteLine("Records that exist only in another store are unreadable after the adoption.");
            }

            if (context.Get(execute))
                await adoption.ApplyAsync();
            using (var rows = context.Rows("broker", "store", "action"))
                rows.Write(context.Get(broker), store, ExecuteOption.Action(context, execute, "adopt"));
            CommandContext.Errors.WriteLine("Adoption pauses tiered storage on all brokers that use another store.");
            ExecuteOption.Remind(context, execute);
        });
    }
}
