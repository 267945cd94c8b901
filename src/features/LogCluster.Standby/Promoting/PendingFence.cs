using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Fences a source that was unreachable during a failover, so that it accepts no writes when it returns. It begins once the promoted topics
/// are visible, and retries until the source acknowledges the fence or the standby epoch ends. Any thread may read its property.
/// </summary>
internal sealed class PendingFence(StandbyContext node, StandbyState state)
{
    private const int RetryMs = 1_000;

    /// <summary>Why the last attempt failed; empty before the first one.</summary>
    public string RetryReason { get; private set; } = "";

    /// <summary>Returns whether a state requires the fence now. A promotion that is still hidden can be abandoned.</summary>
    public static bool IsDue(StandbyState state) => state is { AwaitsFence: true, Role: StandbyRole.Verifying or StandbyRole.None };

    public async Task RunAsync(CancellationToken stop)
    {
        Invariant.Check(IsDue(state));
        using var client = new SourceClient(node, state);
        using var disconnect = stop.Register(client.Dispose);
        while (!await TryFenceAsync(client))
            await node.PauseAsync(RetryMs, stop);
    }

    private async Task<bool> TryFenceAsync(SourceClient client)
    {
        try
        {
            await new SourceCluster(node, client).FenceAsync(isFenced: true);
            var next = node.NextOf(state, state.Role);
            next.AwaitsFence = false;
            await node.ChangeAsync(state, next);
            return true;
        }
        catch (Exception e) when (e.IsExpected())
        {
            RetryReason = e.Message.TrimEnd('.');
            client.Rotate();
            return false;
        }
    }
}
