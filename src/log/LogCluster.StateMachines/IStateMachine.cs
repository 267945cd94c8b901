namespace LogCluster.StateMachines;

/// <summary>
/// A deterministic state machine on a replicated log. <see cref="StateMachineHost{TMachine}"/> is the only caller, and calls one method at
/// a time. A command reads the state and returns a <see cref="Decision{TReply}"/>. Only <see cref="Apply"/> changes persistent state, and
/// it must not use clocks, randomness or I/O. Commands own the transient ("derived") state: deferred replies, timers and other data that is
/// not in the log. That state is discarded when leadership ends.
/// </summary>
public interface IStateMachine
{
    /// <summary>
    /// True if the state machine has transient state. The host then calls <see cref="Reset"/> whenever leadership ends, even if all applied
    /// records are committed.
    /// </summary>
    bool HasDerivedState => false;

    /// <summary>Gives the state machine access to its host. Called once, before any other method.</summary>
    void Attach(ICommandHost host) { }

    /// <summary>Converts a command's record to the log's current format, before the host writes it.</summary>
    StateRecord InCurrentFormat(StateRecord record) => record;

    void Apply(AppliedRecord record);

    /// <summary>Applies a transaction marker, which commits or aborts the producer's pending records.</summary>
    void ApplyMarker(AppliedMarker end) { }

    /// <summary>
    /// Called after each batch, when all records below <paramref name="nextOffset"/> are applied. Use it to publish a view of the state.
    /// </summary>
    void OnApplied(long nextOffset);

    /// <summary>
    /// Called when this node leads, and the whole log is applied. The host executes the returned decision before it accepts commands. The
    /// machine schedules its timers here; the host cancels them when the leadership ends.
    /// </summary>
    Decision<NoReply> OnLeading(HostTimers timers) => default(NoReply);

    /// <summary>Clears the state. The host then applies the newest snapshot, if there is one, and the log after it.</summary>
    void Reset();

    /// <summary>
    /// Returns the record values that rebuild this state, in an order that <see cref="Apply"/> accepts. Equal states return equal records.
    /// The host enumerates them while the state machine keeps running, so they must come from immutable data. Returns null if the state is
    /// currently incomplete, or snapshots are unsupported.
    /// </summary>
    IEnumerable<ReadOnlyMemory<byte>>? SnapshotRecords() => null;
}

/// <summary>A log record passed to the state machine. Its bytes are valid only during that call.</summary>
public readonly ref struct AppliedRecord(long offset, long timestampMs, ReadOnlyMemory<byte>? key, ReadOnlyMemory<byte>? value)
{
    private const long NoProducer = -1;

    public long Offset { get; } = offset;

    public long TimestampMs { get; } = timestampMs;

    public ReadOnlyMemory<byte>? Key { get; } = key;

    public ReadOnlyMemory<byte>? Value { get; } = value;

    /// <summary>
    /// The transactional producer of the record, -1 outside of transactions. Such a record is pending until
    /// <see cref="IStateMachine.ApplyMarker"/> reports how its transaction ended (KIP-98).
    /// </summary>
    public long TransactionalProducerId { get; init; } = NoProducer;

    public bool IsPending => TransactionalProducerId != NoProducer;
}

/// <summary>A transaction marker in the log: <paramref name="ProducerId"/> committed or aborted its transaction here.</summary>
public readonly record struct AppliedMarker(long Offset, long ProducerId, bool IsCommit);
