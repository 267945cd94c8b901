using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Ends a node whose cluster has a feature level that it does not support (KIP-584). A node that catches up passes levels of the past, so
/// the guard judges only what the leader has committed by now. One loop, from start to stop.
/// </summary>
internal sealed class FeatureGuard(MetadataCache metadata, OffsetMonitor applied, ControllerClient controller)
{
    /// <summary>The pause while there is no leader, and the longest wait for its log.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    /// <summary>True if this node has applied feature levels, and supports them. From any thread.</summary>
    public bool IsSatisfied => metadata.Features.Any() && Fault is null;

    private FeatureLevelException? Fault => FeatureLevels.FaultOf(metadata.Features);

    public async Task RunAsync(Action<Exception> fail)
    {
        while (true)
        {
            var seen = applied.Current;
            var isInDoubt = Fault is not null;
            if (isInDoubt)
            {
                var hasCaughtUp = await TryCatchUpAsync();
                if (hasCaughtUp && Fault is { } fault)
                {
                    fail(fault);
                    return;
                }
            }

            if (await applied.WaitForAsync(seen + 1, isInDoubt ? RetryInterval : Timeout.InfiniteTimeSpan) == WaitOutcome.Closed)
                return;
        }
    }

    private async Task<bool> TryCatchUpAsync()
    {
        try
        {
            var committed = (await controller.DescribeQuorumAsync()).HighWatermark;
            return committed > 0 && await applied.WaitForAsync(committed, RetryInterval) == WaitOutcome.Reached;
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            return false;
        }
    }
}
