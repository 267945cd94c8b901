using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster accept-clock</c>: makes brokers trust their wall clocks again after a clock jump.</summary>
internal static class ClusterAcceptClockCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var forced = Parameter.WithValue<int?>("--force-broker", "ID", "Accept only this broker's time, even if no majority confirms it.");
        var execute = ExecuteOption.Create();
        return new LogctlCommand(
            "accept-clock",
            "Accept the new time of brokers whose clock has jumped. Data that has expired by that time is then deleted.",
            "logctl cluster accept-clock",
            "logctl cluster accept-clock --execute"
        )
        {
            forced,
            execute,
        }.WithChange(common, async context =>
        {
            var acceptance = new ClockAcceptance(context.Admin, context.Get(forced));
            var plan = await acceptance.PlanAsync();
            using (var rows = context.Rows("broker", "time", "problem"))
            {
                foreach (var clock in plan.Untrusted)
                    rows.Write(clock.Broker.Value, TimeText.ToIso(clock.WallClockMs), clock.Reason);
            }

            if (plan.Untrusted.Count == 0)
                CommandContext.Errors.WriteLine("No broker reports a clock problem.");
            else if (context.Get(execute))
                await acceptance.ApplyAsync(plan);
            else
                ExecuteOption.Remind(context, execute);
            plan.RequireComplete();
        });
    }
}
