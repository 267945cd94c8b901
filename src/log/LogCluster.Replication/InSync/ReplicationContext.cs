using LogCluster.Core;

namespace LogCluster.Replication.InSync;

/// <summary>What all partitions of a node share: its id, its clock, its limits, and the listeners that they notify. Immutable.</summary>
public sealed record ReplicationContext(NodeId Self, TimeProvider Time, IReplicaBrokers Brokers)
{
    /// <summary><c>replica.lag.time.max.ms</c>: a replica that has not caught up for so long leaves the ISR.</summary>
    public long ReplicaLagMsMax { get; init; } = 30_000;

    /// <summary>
    /// Called when the log or the settings of a partition changed, and not again until <see cref="Partition.Acknowledge"/>: log maintenance
    /// skips idle partitions. Runs on the thread that made the change, so it must be quick.
    /// </summary>
    public Action<Partition>? Changed { get; init; }

    /// <summary>
    /// Called when a partition has a proposal for the controller. Runs under the partition's lock, so it must only take a note.
    /// </summary>
    public Action<Partition>? Proposed { get; init; }

    /// <summary>
    /// Called when a replica cannot do what its role requires: its log has failed, a record is damaged, or its disk is full. May be called
    /// from any thread and again and again, so it must only take a note.
    /// </summary>
    public Action<Partition, Exception>? ReplicaFailed { get; init; }

    /// <summary>
    /// Called when a follower's log requires a refetch, and when its replacement is complete or has itself become invalid. May be called
    /// from any thread, and must not block.
    /// </summary>
    public Action<Partition>? RefetchChanged { get; init; }

    /// <summary>Whether the partition is a <see cref="FollowerAppends.Replacement"/>.</summary>
    internal bool IsReplacement { get; init; }

    /// <summary>
    /// Called where another thread may overtake an append or a read: after the role was checked and before the lock is taken. The simulator
    /// runs something else there; production sets nothing.
    /// </summary>
    internal Action? Interleave { get; init; }

    /// <summary>
    /// Called before each step in which the owner of a partition changes it: its role, its end, and the deletion of its log. The owner may
    /// hold locks of its own. In the simulator everything else continues meanwhile; production sets nothing.
    /// </summary>
    public Action<Partition>? InterleaveChange { get; init; }

    internal InSyncFailpoints Failpoints { get; init; } = InSyncFailpoints.None;

    /// <summary>A clock for time limits: it never goes back, and starts anywhere.</summary>
    internal long MonotonicMs => Time.MonotonicMs();

    /// <summary>The wall clock, for timestamps in logs.</summary>
    internal long WallClockMs => Time.WallClockMs();
}

/// <summary>What the metadata says of the brokers that hold replicas. Thread-safe, and quick: partitions ask it under their lock.</summary>
public interface IReplicaBrokers
{
    /// <summary>The epoch of this broker's registration.</summary>
    long OwnEpoch { get; }

    /// <summary>True if the controller may have made decisions that this broker has not received.</summary>
    bool IsInDoubt => false;

    /// <summary>
    /// The epoch of a broker whose replicas may join an ISR; null for a broker that is not registered, fenced, or shutting down (KIP-841).
    /// </summary>
    long? EligibleEpochOf(NodeId broker);
}
