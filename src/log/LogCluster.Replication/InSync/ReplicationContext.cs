using LogCluster.Core;

namespace LogCluster.Replication.InSync;

/// <summary>The node id, clock, limits and callbacks that all partitions of a node share. Immutable.</summary>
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
    /// Called when a partition has an ISR proposal for the controller. Runs under the partition lock, so it must only queue the work.
    /// </summary>
    public Action<Partition>? Proposed { get; init; }

    /// <summary>
    /// Called when a replica's log has failed, a record is corrupt, or the disk is full. May be called repeatedly and from any thread, so
    /// it must only record the failure.
    /// </summary>
    public Action<Partition, Exception>? ReplicaFailed { get; init; }

    /// <summary>
    /// Called when a follower's log requires a refetch, and when its replacement is complete or has itself become invalid. May be called
    /// from any thread, and must not block.
    /// </summary>
    public Action<Partition>? RefetchChanged { get; init; }

    /// <summary>Corrects the wall clock time with which a leader validates and sets record timestamps. Must be fast.</summary>
    public Func<long, long> TimestampOf { get; init; } = wallClockMs => wallClockMs;

    /// <summary>Whether the partition is a <see cref="FollowerAppends.Replacement"/>.</summary>
    internal bool IsReplacement { get; init; }

    /// <summary>
    /// A simulator hook that runs other code where threads could race with an append or read: between the role check and taking the lock.
    /// Null in production.
    /// </summary>
    internal Action? Interleave { get; init; }

    /// <summary>
    /// A simulator hook that runs other code before a partition's owner changes its role, closes it or deletes its log. The owner may hold
    /// its own locks. Null in production.
    /// </summary>
    public Action<Partition>? InterleaveChange { get; init; }

    internal InSyncRules Rules { get; init; } = InSyncRules.Default;

    /// <summary>The monotonic clock for timeouts, in milliseconds from an arbitrary origin.</summary>
    internal long MonotonicMs => Time.MonotonicMs();

    /// <summary>The wall clock, for timestamps in logs.</summary>
    internal long WallClockMs => Time.WallClockMs();
}

/// <summary>
/// Provides the broker registrations that ISR decisions need. Must be thread-safe and fast, because partitions call it under their lock.
/// </summary>
public interface IReplicaBrokers
{
    /// <summary>The epoch of this broker's registration.</summary>
    long OwnEpoch { get; }

    /// <summary>True if the controller may have made decisions that this broker has not received.</summary>
    bool IsInDoubt => false;

    /// <summary>True once this broker has begun a controlled shutdown.</summary>
    bool IsLeaving => false;

    /// <summary>
    /// Returns the epoch of a broker whose replicas may join an ISR. Null if the broker is unregistered, fenced or shutting down (KIP-841).
    /// </summary>
    long? EligibleEpochOf(NodeId broker);
}
