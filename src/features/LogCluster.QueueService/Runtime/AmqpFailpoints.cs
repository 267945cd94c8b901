namespace LogCluster.QueueService.Runtime;

/// <summary>
/// Failpoints that inject bugs into the AMQP queue service. The defaults are the production behavior; only tests and the simulator override
/// them, to prove that their checks detect each bug.
/// </summary>
public record AmqpFailpoints
{
    public static readonly AmqpFailpoints None = new();

    /// <summary>Whether a transient write failure is retried before the messages are confirmed.</summary>
    public bool ConfirmsOnlyCommitted { get; init; } = true;

    /// <summary>Whether a retried batch keeps its sequence number, so that the log deduplicates it.</summary>
    public bool RetriesIdempotently { get; init; } = true;

    /// <summary>Whether the unacknowledged messages of a lost node's channels are requeued.</summary>
    public bool RequeuesForLostNodes { get; init; } = true;

    /// <summary>Whether a channel resends its acknowledgements to each new leader until they are stored.</summary>
    public bool RepeatsSettlements { get; init; } = true;

    /// <summary>Whether a topology change is confirmed only after every node with a lease has applied it.</summary>
    public bool WaitsForLeases { get; init; } = true;

    /// <summary>Whether each message of a batch counts against the length limit of a reject-publish queue.</summary>
    public bool CountsBatchAgainstLength { get; init; } = true;

    /// <summary>Whether a message that reaches its delay queue slightly early waits there until its exact due time.</summary>
    public bool WaitsForDueTime { get; init; } = true;

    /// <summary>Whether cursors re-evaluate a requeued message that is behind their position.</summary>
    public bool RescansRequeued { get; init; } = true;

    /// <summary>Whether cursors return to the messages that they skipped when a message group loses its owner.</summary>
    public bool RewindsForReleasedGroups { get; init; } = true;

    /// <summary>Whether channels keep their message groups across a failover.</summary>
    public bool RestoresGroups { get; init; } = true;

    /// <summary>Whether the queue cleaner keeps every message that is neither acknowledged nor discarded.</summary>
    public bool RemovesOnlyFinished { get; init; } = true;

    /// <summary>Whether a new leader resends the dead letters that were in flight.</summary>
    public bool RepeatsDeadLetters { get; init; } = true;

    /// <summary>Whether resent dead letters keep their sequence numbers, so that the target deduplicates them.</summary>
    public bool RepeatsDeadLettersIdempotently { get; init; } = true;

    /// <summary>Whether dead letters are retained while their exchange or binding is missing.</summary>
    public bool RetainsUnroutable { get; init; } = true;

    /// <summary>Whether confirms wait for a deletion with if-empty that has sealed their queue.</summary>
    public bool WaitsForSeals { get; init; } = true;

    /// <summary>Whether the sends of a transaction stay invisible until it commits.</summary>
    public bool ProducesTransactionally { get; init; } = true;

    /// <summary>Whether a commit fails if another consumer has received one of its messages.</summary>
    public bool FailsConflictingCommits { get; init; } = true;

    /// <summary>Whether a new leader withholds the messages that its predecessor has prepared.</summary>
    public bool InheritsPrepared { get; init; } = true;

    /// <summary>Whether an abort requeues the prepared messages.</summary>
    public bool RequeuesAborted { get; init; } = true;

    /// <summary>Lets a test suspend a coordinated commit.</summary>
    public Func<CommitPhase, Task> BeforeCommitPhase { get; init; } = _ => Task.CompletedTask;
}

/// <summary>The steps of a coordinated commit (docs/internals/queues.md#queue-transactions).</summary>
public enum CommitPhase
{
    Begin,
    Prepare,
    Decide,
    Complete,
}
