using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Migrations;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Terminates a node that does not support its cluster's feature levels (KIP-584). A node that is catching up replays obsolete levels, so
/// the guard decides only after reaching the leader's high watermark. One loop runs until the node stops.
/// </summary>
/// <param name="isRegistered">Whether an image contains a registration of this process, as a broker or as a controller.</param>
internal sealed class FeatureGuard(
    MetadataCache metadata,
    OffsetMonitor applied,
    ControllerClient controller,
    Func<MetadataImage, bool> isRegistered
)
{
    /// <summary>The retry interval while the quorum has no leader, and the timeout for catching up with the metadata log.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    /// <summary>Whether this node has applied the cluster's feature levels and supports them. Thread-safe.</summary>
    public bool IsSatisfied => !metadata.Applied.Features.IsEmpty && Fault is null;

    /// <summary>A current controller migrates the metadata before it registers any node, so only an older one can skip that.</summary>
    private FeatureLevelException? Fault =>
        metadata.Applied is var image && MetadataMigration.IsRequiredAtStart(image) && isRegistered(image)
            ? new(MetadataMigration.MixedClusterFault)
            : FeatureLevels.FaultOf(image.AllLevels);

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
