using LogCluster.Core;

namespace LogCluster.Coordinators.Transactions;

/// <summary>
/// Completes transactions on their <see cref="QueueParticipants"/> (docs/internals/queues.md#queue-transactions). Thread-safe.
/// </summary>
public interface IQueueOutcomeSender
{
    /// <summary>Sends an outcome to a queue partition. Returns true if its leader has stored it, or the queue was deleted.</summary>
    Task<bool> SendOutcomeAsync(PendingMarkers outcome, Uuid queueId, int partition);
}
