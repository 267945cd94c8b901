using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster accept-clock</c>: makes brokers trust their wall clocks again after a clock jump.</summary>
internal static class ClusterAcceptClockCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "accept-clock",
            "Accept the new time of brokers whose clock has jumped. Data that has expired by that time is then deleted.",
            "logctl cluster accept-clock",
            "logctl cluster accept-clock --execute"
        )
        {
            execute,
        }.WithChange(common, async context =>
        {
            var clocks = await context.Admin.Nodes.FindUntrustedClocksAsync();
            using (var rows = context.Rows("broker", "time", "problem"))
            {
                foreach (var (broker, clock) in clocks)
                    rows.Write(broker.Value, TimeText.ToIso(clock.WallClockMs), clock.Problem);
            }

            if (clocks.Count == 0)
            {
                CommandContext.Errors.WriteLine("No broker reports a clock problem.");
            }
            else if (context.Get(execute))
            {
                foreach (var (broker, _) in clocks)
                    await context.Admin.Nodes.AcceptClockAsync(broker);
            }
            else
            {
                ExecuteOption.Remind(context, execute);
            }
        });
    }
}
