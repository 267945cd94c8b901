using LogCluster.Harness.Processes;

namespace LogCluster.Frameworks;

/// <summary>Kills each of three nodes in turn while the client publishes. The worker must handle every confirmed job.</summary>
internal static class KillTrial
{
    /// <summary>More than any worker prefetches, so that only the nodes have some of the jobs.</summary>
    private const int Backlog = 200;

    public static async Task<string> RunAsync(Framework framework)
    {
        await using var nodes = await AmqpNodes.StartAsync(3);
        using var balancer = new LoadBalancer(nodes.AmqpPorts);
        using var application = new RunningApplication(framework, "safe", balancer.Port);
        await application.StartAsync();
        foreach (var node in nodes.Nodes)
        {
            application.Worker.Signal(Signals.Pause);
            await MoreConfirmedAsync(application);
            await node.KillAsync();
            application.Worker.Signal(Signals.Resume);
            await AllHandledAsync(application);
            await node.StartAgainAsync();
            await BrokerCluster.InSyncAsync(node);
        }

        var confirmed = await AllHandledAsync(application);
        var repeated = application.Handled.CountBy(job => job).Count(job => job.Value > 1);
        return $"{confirmed} confirmed, none lost, {repeated} handled more than once";
    }

    private static Task MoreConfirmedAsync(RunningApplication application)
    {
        var goal = application.Confirmed.Length + Backlog;
        return Wait.UntilAsync(() => application.Confirmed.Length >= goal, application.Log);
    }

    private static async Task<int> AllHandledAsync(RunningApplication application)
    {
        await MoreConfirmedAsync(application);
        var confirmed = application.Confirmed;
        await Wait.UntilAsync(
            () => Missing() is [],
            () => $"{Missing().Length} of {confirmed.Length} are missing: {string.Join(' ', Missing().Take(20))}. {application.Log()}"
        );
        return confirmed.Length;

        string[] Missing() => [.. confirmed.Except(application.Handled)];
    }
}
