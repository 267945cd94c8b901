using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>A topic's configuration as its partitions use it. Immutable; replaced when the configuration changes.</summary>
public sealed record PartitionSettings(LogConfig Log, BatchValidationOptions Validation, int MinInSyncReplicas)
{
    /// <summary>The partitions that <c>leader.replication.throttled.replicas</c> throttles on this node.</summary>
    public ThrottledPartitions ThrottledAsLeader { get; init; } = ThrottledPartitions.None;

    /// <summary>The partitions that <c>follower.replication.throttled.replicas</c> throttles on this node.</summary>
    public ThrottledPartitions ThrottledAsFollower { get; init; } = ThrottledPartitions.None;

    /// <summary>Whether the controller is adding replicas to this partition, which the leader throttles until they are in sync.</summary>
    public bool IsGrowing { get; init; }

    /// <summary>
    /// An additional check for each batch before it is appended. Null for ordinary topics, which accept every valid batch.
    /// </summary>
    public IRecordRule? Rule { get; init; }

    /// <summary>Whether the log is backed up, so that records are retained until they are uploaded; see <see cref="BackupHold"/>.</summary>
    public bool IsBackedUp { get; init; }

    /// <summary>Whether no user has set the retention time, which therefore spares the unprocessed messages of queues.</summary>
    public bool HasDefaultRetention { get; init; }

    /// <summary>Whether a restore or a standby is writing the log. Clients see no leader meanwhile.</summary>
    public bool IsHidden { get; init; }

    /// <summary>Whether the log is a copy of another cluster's; see <see cref="StandbyAppends"/>.</summary>
    public StandbyMode Standby { get; init; }

    /// <summary>Whether another cluster has taken over the topic. The log then accepts only transaction markers.</summary>
    public bool IsFenced { get; init; }

    /// <summary>Whether producers, queues and exchanges may use the log.</summary>
    public bool IsInService => !IsHidden && !IsFenced;

    /// <summary>Whether record expiry is paused after a restore, until an operator resumes it.</summary>
    public bool SuspendsExpiry { get; init; }

    /// <summary>Whether a declared queue owns the topic, so that its length limits apply to producers.</summary>
    public bool IsOfQueue { get; init; }

    /// <summary>The error for every producer if the topic's kind accepts none; otherwise null.</summary>
    public Fault? ProduceFault { get; init; }

    /// <summary>Whether producers require CLUSTER_ACTION in addition to their permission on the topic.</summary>
    public bool RequiresClusterAction { get; init; }

    /// <summary>The topic's schema validation settings; null if it requires no schemas.</summary>
    public SchemaDemand? Schemas { get; init; }

    public static PartitionSettings Default { get; } = new(LogConfig.Default, BatchValidationOptions.Default, 1);
}

/// <summary>The schema validation that a topic requires for record keys and values.</summary>
/// <param name="FurtherSubjects">Comma-separated subjects that are allowed in addition to the topic's own.</param>
public sealed record SchemaDemand(SchemaValidation Key, SchemaValidation Value, string FurtherSubjects);

/// <summary>The validation level for a key or value: none, the schema id only, or full decoding.</summary>
public enum SchemaValidation
{
    None,
    Id,
    Full,
}

/// <summary>A topic-specific check that produced records must pass before they are appended. Thread-safe.</summary>
public interface IRecordRule
{
    /// <summary>
    /// Returns the error of the first invalid record, which rejects the batch with INVALID_RECORD; null if all are valid.
    /// </summary>
    /// <param name="signed">The batch to append instead, if its records must name their author. It has the same sequences.</param>
    RecordError? Check(in RecordBatchView batch, BatchWriter writer, out byte[]? signed);
}

/// <summary>A caller-supplied check for one append, applied in addition to the topic's record rule.</summary>
public interface IBatchCondition
{
    /// <summary>
    /// Returns the error of the first invalid record, which rejects the batch with INVALID_RECORD; null if all are valid.
    /// </summary>
    /// <param name="startsAlike">See <see cref="ValidatedBatch.StartsAlike"/>.</param>
    RecordError? Check(in RecordBatchView batch, (bool Keys, bool Values) startsAlike);
}

/// <summary>The sender of a batch, as an <see cref="IRecordRule"/> sees it.</summary>
/// <param name="Author">The caller that owns the work that the records trigger; null if there is none.</param>
/// <param name="IsNode">True if the cluster writes on its own behalf.</param>
/// <param name="IsLocal">This process has built the batch, so its checksum needs no verification.</param>
/// <param name="Deferred">The record values that have not yet been copied into a locally built batch.</param>
public readonly record struct BatchWriter(Caller? Author, bool IsNode, bool IsLocal = false, DeferredValues? Deferred = null)
{
    /// <summary>Receives the ids of the pending messages that the batch cancels, for the audit log; null if none is written.</summary>
    public List<string>? CancelledIds { get; init; }

    /// <summary>Whether a node of the previous release may still read the batch, because the upgrade is not finalized.</summary>
    public bool MayRollBack { get; init; }
}

/// <summary>The partitions of a topic whose replication this node throttles (KIP-73). Immutable, compared by value.</summary>
public sealed class ThrottledPartitions : IEquatable<ThrottledPartitions>
{
    private readonly bool _isAll;
    private readonly ImmutableSortedSet<int> _indexes;

    private ThrottledPartitions(bool isAll, ImmutableSortedSet<int> indexes) => (_isAll, _indexes) = (isAll, indexes);

    public static ThrottledPartitions None { get; } = new(false, []);

    public static ThrottledPartitions All { get; } = new(true, []);

    public static ThrottledPartitions Of(IEnumerable<int> indexes) => new(false, [.. indexes]);

    public bool Contains(int partition) => _isAll || _indexes.Contains(partition);

    public bool Equals(ThrottledPartitions? other) => other is not null && _isAll == other._isAll && _indexes.SetEquals(other._indexes);

    public override bool Equals(object? obj) => Equals(obj as ThrottledPartitions);

    public override int GetHashCode() => HashCode.Combine(_isAll, _indexes.Count);
}
