namespace LogCluster.QueueService.Runtime;

/// <summary>The rules behind the promises to AMQP clients. Only tests replace them, to prove that their checks notice.</summary>
public record AmqpFailpoints
{
    public static readonly AmqpFailpoints Right = new();

    /// <summary>A write that has failed for the moment is repeated before its messages are confirmed.</summary>
    public bool ConfirmsOnlyCommitted { get; init; } = true;

    /// <summary>A repeated batch keeps its sequence, so that the log recognises it.</summary>
    public bool RetriesIdempotently { get; init; } = true;

    /// <summary>The messages of a channel whose node is lost go back to their queue.</summary>
    public bool RequeuesForLostNodes { get; init; } = true;

    /// <summary>A channel repeats its acknowledgements to each new leader until one has stored them.</summary>
    public bool RepeatsSettlements { get; init; } = true;

    /// <summary>A change of the topology is confirmed only when every node that routes knows it.</summary>
    public bool WaitsForLeases { get; init; } = true;

    /// <summary>Each message of a batch uses up room in a queue that refuses publishes.</summary>
    public bool CountsBatchAgainstLength { get; init; } = true;

    /// <summary>A delayed message waits in its delay queue for the last moments of its delay.</summary>
    public bool WaitsForDueTime { get; init; } = true;

    /// <summary>A replica that frees its disk keeps each message that is not finished.</summary>
    public bool RemovesOnlyFinished { get; init; } = true;

    /// <summary>A new leader sends the dead letters again that were on their way.</summary>
    public bool RepeatsDeadLetters { get; init; } = true;

    /// <summary>It sends them with their former sequences, so that their target recognises them.</summary>
    public bool RepeatsDeadLettersIdempotently { get; init; } = true;
}
