using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Coordinators.Transactions;
using LogCluster.Metadata.Controllers;

namespace LogCluster.Backup.Rounds;

/// <summary>Pauses transaction commits on all brokers under a lease. Only the backup loop uses an instance.</summary>
internal sealed class CommitPause(BackupContext node, StepSender steps)
{
    private const int LeaseMsMin = 1_000;

    /// <summary>The lease duration. It grows with the last pause, so a very large or slow cluster still gets restore points.</summary>
    private int _leaseMs = LeaseMsMin;

    /// <summary>
    /// Runs an action while no transaction commits, and returns the topics that lack the marker of an earlier commit. Throws
    /// <see cref="RetryLaterException"/> if a transaction has committed nevertheless, because a lease expired.
    /// </summary>
    /// <param name="capture">Receives whether AMQP transactions may have changed queue states.</param>
    public async Task<AwaitMarkersResponse[]> RunAsync(MetadataImage image, List<string> stuckTopics, Func<bool, Task> capture)
    {
        var (topic, id, startMs) = (image.FindTopic(SystemTopic.Transactions.Name), node.NewId(), node.MonotonicMs);
        AwaitMarkersResponse[] unmarked;
        ResumeCommitsResponse[] resumed;
        try
        {
            unmarked = await steps.SendToLeadersAsync(topic, RpcCalls.PauseCommits, shards => new()
                {
                    LeaseId = id,
                    DurationMs = _leaseMs,
                    Shards = node.Failpoints.WaitsForMarkers ? shards : [],
                    StuckTopics = stuckTopics,
                });
            await capture(Array.Exists(unmarked, broker => broker.HasQueueCommits));
        }
        finally
        {
            resumed = await steps.SendToLeadersAsync(topic, RpcCalls.ResumeCommits, _ => new() { LeaseId = id });
        }

        _leaseMs = (int)Math.Clamp(4 * (node.MonotonicMs - startMs), LeaseMsMin, CommitGate.LeaseMsMax);
        return Array.TrueForAll(resumed, broker => broker.WasPaused)
            ? unmarked
            : throw new RetryLaterException("the commit pause expired before all end offsets were captured");
    }
}
