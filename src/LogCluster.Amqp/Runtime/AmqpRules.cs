namespace LogCluster.Amqp.Runtime;

/// <summary>The rules behind the promises to AMQP clients. Only tests replace them, to prove that their checks notice.</summary>
public record AmqpRules
{
    public static readonly AmqpRules Right = new();

    /// <summary>A write that has failed for the moment is repeated before its messages are confirmed.</summary>
    public bool ConfirmsOnlyCommitted { get; init; } = true;

    /// <summary>A repeated batch keeps its sequence, so that the log recognises it.</summary>
    public bool RetriesIdempotently { get; init; } = true;

    /// <summary>The messages of a channel whose node is lost go back to their queue.</summary>
    public bool RequeuesForLostNodes { get; init; } = true;

    /// <summary>A channel repeats its acknowledgements to each new owner until one has stored them.</summary>
    public bool RepeatsSettlements { get; init; } = true;

    /// <summary>A change of the topology is confirmed only when every node that routes knows it.</summary>
    public bool WaitsForLeases { get; init; } = true;
}
