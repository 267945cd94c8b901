namespace LogCluster.StateMachines;

/// <summary>
/// State that is a function of a log. <see cref="StateMachineHost{TMachine}"/> is the only caller and calls one method at a time. A
/// command reads the state and returns a <see cref="Decision{TReply}"/>. Only <see cref="Apply"/> changes what the log records, without
/// clock, chance or I/O. Commands own the derived state: deferred replies, timers, and what a leader has heard but not written. Derived
/// state ends with leadership.
/// </summary>
public interface IStateMachine
{
    /// <summary>
    /// True when there is derived state. The host then calls <see cref="Reset"/> whenever leadership ends, even if everything applied is
    /// committed.
    /// </summary>
    bool HasDerivedState => false;

    /// <summary>The host calls this once, before anything else.</summary>
    void Attach(ICommandHost host) { }

    /// <summary>Converts a decided record to the format that the log has now, before the host writes it.</summary>
    StateRecord InCurrentFormat(StateRecord record) => record;

    void Apply(AppliedRecord record);

    /// <summary>A transaction ended in this log: its pending records become valid now, or never do.</summary>
    void ApplyMarker(AppliedMarker end) { }

    /// <summary>
    /// The host calls this after each batch, when every record below <paramref name="nextOffset"/> is applied. A good moment to publish a
    /// view.
    /// </summary>
    void OnApplied(long nextOffset);

    /// <summary>
    /// Called when this node leads, and the whole log is applied. The host carries out the returned decision before it accepts commands.
    /// The machine schedules its timers here; the host cancels them when the leadership ends.
    /// </summary>
    Decision<NoReply> OnLeading(HostTimers timers) => default(NoReply);

    /// <summary>Clears the state. The host then applies the newest snapshot, if there is one, and the log after it.</summary>
    void Reset();

    /// <summary>
    /// The values of the records that rebuild this state from nothing, in an order that <see cref="Apply"/> accepts. Equal states return
    /// equal records. The host reads them piece by piece while the machine continues, so they must come from immutable data. Null when
    /// the machine has no complete state at the moment, or never takes snapshots.
    /// </summary>
    IEnumerable<ReadOnlyMemory<byte>>? SnapshotRecords() => null;
}

/// <summary>A record as it stands in the log. Its bytes are valid only during the call that receives it.</summary>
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
