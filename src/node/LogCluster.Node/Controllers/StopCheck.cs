using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Rules;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Checks whether this node can stop safely. The ISRs come from the metadata. Only the active controller knows which voters are caught up
/// and which nodes have announced a shutdown. Thread-safe.
/// </summary>
public sealed class StopCheck(
    NodeId self,
    MetadataCache metadata,
    LiveConfig live,
    MetadataQuorum quorum,
    TimeProvider time,
    ILogger logger
)
{
    /// <summary>
    /// How long the check waits for the active controller to respond, and then for this node to apply what it has committed.
    /// </summary>
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan WaitInterval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// How long the whole cluster must appear to be stopping before this node stops waiting. This lets the last nodes of a deleted cluster
    /// stop. It far exceeds an election or a normal restart, so when all nodes are to restart, each still waits for the previous one.
    /// </summary>
    private static readonly TimeSpan ClusterStopMin = TimeSpan.FromSeconds(10);

    private readonly ControllerClient _controller = quorum.OpenClient(
        "stop check",
        DefaultTimeout,
        DefaultTimeout,
        waitsUntilApplied: false
    );

    public Task<StopSafety> RunAsync() => RunAsync(announced: null);

    /// <summary>
    /// Announces this node's shutdown and waits until it is safe. The wait also ends after <paramref name="limit"/>, or if the whole
    /// cluster is stopping.
    /// </summary>
    public async Task<StopSafety> WaitAsync(TimeSpan limit, CancellationToken aborted)
    {
        var startedAt = time.GetTimestamp();
        var othersStayedAt = startedAt;
        var safety = await RunAsync(self);
        if (!safety.IsSafe)
            logger.LogStopDelayed(self, string.Join(' ', safety.Reasons));
        while (
            !safety.IsSafe
            && !aborted.IsCancellationRequested
            && time.GetElapsedTime(startedAt) < limit
            && time.GetElapsedTime(othersStayedAt) < ClusterStopMin
        )
        {
            await Task.Delay(WaitInterval, time, CancellationToken.None);
            safety = await RunAsync(self);
            if (!safety.IsClusterStopping)
                othersStayedAt = time.GetTimestamp();
        }

        return safety;
    }

    private async Task<StopSafety> RunAsync(NodeId? announced)
    {
        try
        {
            var described = await _controller.DescribeQuorumAsync(announced);
            if (await quorum.Applied.WaitForAsync(described.HighWatermark, DefaultTimeout) != WaitOutcome.Reached)
                return new StopSafety(["This node does not have the latest metadata."], []);
            // The leader is always caught up with its own log, so its timestamp is the current time.
            var wallClockMs = described.CurrentVoters.Max(voter => voter.LastCaughtUpTimestamp);
            var voters = described.CurrentVoters.ConvertAll(voter => new VoterAtStop(
                new NodeId(voter.ReplicaId),
                wallClockMs - voter.LastCaughtUpTimestamp <= quorum.FetchTimeoutMs
            ));
            return Of(metadata.Current, voters, described.StoppingNodes.ConvertAll(id => new NodeId(id)));
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return new StopSafety(["No active controller responds, so no other node could take over."], []) { IsClusterStopping = true };
        }
    }

    private StopSafety Of(MetadataImage image, List<VoterAtStop> voters, List<NodeId> announced)
    {
        var first = announced.TakeWhile(node => node != self).ToList();
        // A broker in controlled shutdown is stopping, whether or not it has announced that.
        bool Stays(NodeId node) =>
            !first.Contains(node) && image.Brokers.GetValueOrDefault(node) is not { IsInControlledShutdown: true, IsFenced: false };
        var running = image
            .Brokers.Values.Where(broker => broker.IsActive)
            .Select(broker => broker.Id)
            .Concat(voters.Where(voter => voter.KeepsUp).Select(voter => voter.Id));
        var safety = StopSafety.Of(
            self,
            PartitionLayouts.Of(image, live.Current).Where(partition => partition.Replicas.Contains(self)),
            node => Stays(node) && image.Brokers.GetValueOrDefault(node) is { IsActive: true },
            voters.ConvertAll(voter => voter with { KeepsUp = voter.KeepsUp && Stays(voter.Id) })
        );
        return safety with
        {
            Reasons =
                safety.IsSafe || first.Count == 0
                    ? safety.Reasons
                    : [.. safety.Reasons, $"Nodes that stop first: {string.Join(", ", first)}."],
            IsClusterStopping = running.All(node => node == self || announced.Contains(node)),
        };
    }
}
