using LogCluster.Core;
using LogCluster.Core.Security;

namespace LogCluster.Node.Authorization;

/// <summary>
/// Applies a queue's permissions and limits to its backing topic and group (docs/internals/access.md#queue-rules). Thread-safe.
/// </summary>
public interface IQueueStorageAccess
{
    /// <summary>Returns whether a RabbitMQ permission grants an operation that no ACL allows or denies.</summary>
    bool Permits(Caller caller, AclOperation operation, Resource resource);

    /// <summary>Returns whether a connection or channel limit of zero blocks a caller from a queue's topic and group.</summary>
    bool IsLockedOut(Caller caller, string topic);

    /// <summary>Returns whether a topic stores the dead letters of a queue that the caller may not read.</summary>
    bool HidesDeadLetters(Caller caller, string topic);

    /// <summary>
    /// Checks a write to a topic against the length limits of operator policies. Returns POLICY_VIOLATION if it must be rejected, a
    /// retriable error while the queue's length is unknown, and otherwise null.
    /// </summary>
    /// <param name="fits">Receives the queue's free messages and body bytes, and returns whether they suffice.</param>
    ValueTask<Fault?> CheckCapacityAsync(string topic, int recordCount, Func<long, long, bool> fits);

    /// <summary>
    /// Waits until records that were written to a queue's topic may be acknowledged. Returns false after the timeout, or if a deletion
    /// with if-empty has discarded them.
    /// </summary>
    ValueTask<bool> MayAcknowledgeAsync(Uuid queue, int timeoutMs);

    /// <summary>
    /// Forwards the blocked messages of the queues that a topic deletion would remove. Returns an error if any may remain, or else null.
    /// </summary>
    Task<Fault?> PrepareDeletionAsync(string topic);
}
