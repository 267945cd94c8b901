using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Prevents a deletion with if-empty from discarding a confirmed message.
/// <code>
/// the deletion   1. seals the queue in the topology, and waits until every node with a lease knows the seal
///                2. counts the messages
///                3. deletes the queue if it is empty and still has this seal, and otherwise unseals it
/// a writer       confirms a stored message only while it has a lease, and the queue has no seal
/// </code>
/// A confirmed message was therefore stored before step 2, or after the seal was removed. A writer removes a seal that lasts too long,
/// because the deleting node may have crashed. For a Kafka producer, the partition leader is the writer.
/// </summary>
internal static class QueueSeals
{
    private const int SealMsMax = 10_000;
    private const int CheckIntervalMs = 5;

    /// <summary>
    /// Waits until the messages that were just written to a queue may be confirmed. Returns false if a deletion with if-empty has
    /// discarded them, or if the node stops or the monotonic deadline passes first.
    /// </summary>
    public static async ValueTask<bool> MayConfirmAsync(
        Uuid queue,
        TopologyCache topology,
        AmqpContext node,
        long deadlineMs = long.MaxValue
    )
    {
        if (!node.Failpoints.WaitsForSeals)
            return true;
        for (var (seen, endMs) = (default(Uuid), long.MaxValue); ; )
        {
            // The lease must precede the lookup, which it vouches for.
            var hasLease = topology.HasLease;
            if (topology.FindQueue(queue)?.Record.Seal is not { } seal)
                return !topology.WasDeletedIfEmpty(queue);
            if (seal.IsZero && hasLease)
                return true;
            if (seal != seen)
                (seen, endMs) = (seal, seal.IsZero ? long.MaxValue : node.MonotonicMs + SealMsMax);
            if (node.MonotonicMs >= endMs)
                await topology.TryChangeAsync(ChangeOf(queue, seal, SealStep.Unseal));
            if (node.MonotonicMs >= deadlineMs || !await node.PauseAsync(hasLease ? CheckIntervalMs : 10 * CheckIntervalMs))
                return false;
        }
    }

    public static TopologyRemoval ChangeOf(Uuid queue, Uuid seal, SealStep step) =>
        new()
        {
            Id = queue,
            Seal = seal,
            Step = step,
        };
}
