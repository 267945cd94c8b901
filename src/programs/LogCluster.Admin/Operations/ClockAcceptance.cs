using LogCluster.Admin.Connections;
using LogCluster.Admin.Nodes;

namespace LogCluster.Admin.Operations;

/// <summary>Makes brokers trust their wall clocks again after a clock jump.</summary>
/// <param name="forcedBroker">The only broker whose time is accepted, even if no majority confirms it; null for all brokers.</param>
public sealed class ClockAcceptance(AdminClient admin, int? forcedBroker)
{
    /// <summary>Finds the clocks to accept. Throws if it finds none, and either a broker is silent or one was named.</summary>
    public async Task<ClockSurvey> PlanAsync()
    {
        var survey = await admin.Nodes.FindUntrustedClocksAsync();
        var clocks = survey.Untrusted.Where(clock => forcedBroker is null || clock.Broker.Value == forcedBroker).ToList();
        if (clocks.Count == 0)
            survey.RequireComplete();
        return clocks.Count > 0 || forcedBroker is null
            ? new(clocks, forcedBroker is null ? survey.SilentBrokers : [])
            : throw new AdminException($"No broker with id {forcedBroker} reports a clock problem, so nothing was changed.");
    }

    public async Task ApplyAsync(ClockSurvey plan)
    {
        foreach (var clock in plan.Untrusted)
            await admin.Nodes.AcceptClockAsync(clock.Broker, force: forcedBroker is not null);
    }
}
