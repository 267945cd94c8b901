using LogCluster.Records;

namespace LogCluster.StateMachines;

/// <summary>
/// The result of a command: the records to write, in order, and the reply to send once they are committed. A command that writes nothing
/// gets its reply when everything that it read is committed.
/// </summary>
public readonly record struct Decision<TReply>(IReadOnlyList<StateRecord> Records, TReply Reply)
{
    /// <summary>
    /// The high watermark that the reply waits for: the end offset of the last change to any object that the command read. If null, it
    /// waits for all applied records. A decision with records always waits for those records.
    /// </summary>
    public long? DependsOnOffset { get; init; }

    /// <summary>The reply that a later command will resolve, if any. When it is set, the host ignores <see cref="Reply"/>.</summary>
    public DeferredReply<TReply>? Deferred { get; init; }

    /// <summary>Replies to earlier commands that this decision resolves, in order.</summary>
    public IReadOnlyList<DeferredReply>? Resolved { get; init; }

    /// <summary>The high watermark that <see cref="Resolved"/> wait for. If null, they wait as long as the decision's own reply.</summary>
    public long? ResolvedDependOnOffset { get; init; }

    /// <summary>
    /// The transaction that the records belong to, or that this decision ends. Only a command with a batch of its own may set it.
    /// </summary>
    public TransactionPart? Transaction { get; init; }

    /// <summary>
    /// Runs on the thread of the host after the reply, once everything that the reply depends on is committed. It does not run when
    /// leadership ends first: the next leader finds the same work in the state, in <see cref="IStateMachine.OnLeading"/>.
    /// </summary>
    public Action? Committed { get; init; }

    /// <summary>Converts a reply to a decision that writes no records.</summary>
    public static implicit operator Decision<TReply>(TReply reply) => new([], reply);

    /// <summary>This decision without its typed reply, for the host to execute.</summary>
    internal Decision WithoutReply => new(Records, DependsOnOffset, Deferred, Resolved, ResolvedDependOnOffset, Transaction, Committed);
}

/// <summary>The untyped part of a decision, which the host executes: everything except the reply.</summary>
internal readonly record struct Decision(
    IReadOnlyList<StateRecord> Records,
    long? DependsOnOffset,
    DeferredReply? Deferred,
    IReadOnlyList<DeferredReply>? Resolved,
    long? ResolvedDependOnOffset,
    TransactionPart? Transaction,
    Action? Committed
);

/// <summary>
/// The part of a producer's transaction that a decision writes (KIP-98): records, which stay pending, or the marker that ends the
/// transaction here.
/// </summary>
public readonly record struct TransactionPart(long ProducerId, short ProducerEpoch, EndTransactionMarker? Marker = null);

/// <summary>A record that a command decides to write: a key and a value, either of which may be null.</summary>
public readonly record struct StateRecord(ReadOnlyMemory<byte>? Key, ReadOnlyMemory<byte>? Value)
{
    /// <summary>The maximum encoded size of a record's length, attribute and delta fields.</summary>
    private const int OverheadBytesMax = 32;

    /// <summary>The maximum encoded size of the record in a batch.</summary>
    public long SizeBytesMax => OverheadBytesMax + (long)(Key?.Length ?? 0) + (Value?.Length ?? 0);
}

/// <summary>The reply of a command that has no caller, such as a timer's.</summary>
public readonly record struct NoReply;

/// <summary>Thrown when a command fails unexpectedly. The host has reported the cause and has not written the command's decision.</summary>
public sealed class CommandFailedException(Exception reason) : Exception("The command failed unexpectedly.", reason);

/// <summary>Thrown when a client request produces more records than fit into one batch. The host writes none of them.</summary>
public sealed class DecisionTooLargeException(long bytes, long bytesMax)
    : Exception($"The records of one request take {bytes} bytes, more than {bytesMax}.");

/// <summary>
/// Thrown when this node is not the log's leader, or is stopping. The command was not executed, or its outcome is unknown.
/// </summary>
public sealed class LeaderUnavailableException(string message) : Exception(message);
