using LogCluster.Admin.Connections;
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
            var (survey, forcedId) = (await context.Admin.Nodes.FindUntrustedClocksAsync(), context.Get(forced));
            var clocks = survey.Untrusted.Where(clock => forcedId is null || clock.Broker.Value == forcedId).ToList();
            using (var rows = context.Rows("broker", "time", "problem"))
            {
                foreach (var clock in clocks)
                    rows.Write(clock.Broker.Value, TimeText.ToIso(clock.WallClockMs), clock.Reason);
            }

            if (clocks.Count == 0)
            {
                survey.RequireComplete();
                if (forcedId is not null)
                    throw new AdminException($"No broker with id {forcedId} reports a clock problem, so nothing was changed.");
                CommandContext.Errors.WriteLine("No broker reports a clock problem.");
                return;
            }

            if (context.Get(execute))
            {
                foreach (var clock in clocks)
                    await context.Admin.Nodes.AcceptClockAsync(clock.Broker, force: forcedId is not null);
            }
            else
            {
                ExecuteOption.Remind(context, execute);
            }

            if (forcedId is null)
                survey.RequireComplete();
        });
    }
}
