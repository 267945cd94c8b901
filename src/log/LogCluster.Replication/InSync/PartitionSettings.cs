using System.Collections.Immutable;
using LogCluster.Core.Security;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Replication.InSync;

/// <summary>A topic's configuration as its partitions use it. Immutable; replaced when the configuration changes.</summary>
public sealed record PartitionSettings(LogConfig Log, BatchValidationOptions Validation, int MinInSyncReplicas)
{
    /// <summary><c>leader.replication.throttled.replicas</c> of this node.</summary>
    public ThrottledPartitions ThrottledAsLeader { get; init; } = ThrottledPartitions.None;

    /// <summary><c>follower.replication.throttled.replicas</c> of this node.</summary>
    public ThrottledPartitions ThrottledAsFollower { get; init; } = ThrottledPartitions.None;

    /// <summary>A further check of each batch before its append. Null on ordinary topics, which take every valid batch.</summary>
    public IRecordRule? Rule { get; init; }

    /// <summary>A backup copies the log, so records stay until it has them; see <see cref="BackupHold"/>.</summary>
    public bool IsBackedUp { get; init; }

    /// <summary>A restore is filling the log. For clients it has no leader.</summary>
    public bool IsRestoring { get; init; }

    /// <summary>The log was restored, and no record expires until an operator agrees.</summary>
    public bool SuspendsExpiry { get; init; }

    /// <summary>Null unless the topic demands schemas.</summary>
    public SchemaDemand? Schemas { get; init; }

    public static PartitionSettings Default { get; } = new(LogConfig.Default, BatchValidationOptions.Default, 1);
}

/// <summary>The schemas that a topic demands of its records.</summary>
/// <param name="FurtherSubjects">Those beside its own, separated by commas.</param>
public sealed record SchemaDemand(SchemaValidation Key, SchemaValidation Value, string FurtherSubjects);

/// <summary>How far a key or a value is checked: not at all, for the id of its schema, or by decoding it.</summary>
public enum SchemaValidation
{
    None,
    Id,
    Full,
}

/// <summary>A further condition for the records of producers. Thread-safe.</summary>
public interface IRecordRule
{
    /// <summary>The first record that refuses the batch with INVALID_RECORD; null if there is none.</summary>
    /// <param name="signed">The batch to append instead, if its records must name their author. It has the same sequences.</param>
    RecordError? Check(in RecordBatchView batch, BatchWriter writer, out byte[]? signed);
}

/// <summary>A condition that the caller of one append adds to the rule of the topic.</summary>
public interface IBatchCondition
{
    /// <summary>The first record that refuses the batch with INVALID_RECORD; null if there is none.</summary>
    /// <param name="startsAlike">See <see cref="ValidatedBatch.StartsAlike"/>.</param>
    RecordError? Check(in RecordBatchView batch, (bool Keys, bool Values) startsAlike);
}

/// <summary>The sender of a batch, as an <see cref="IRecordRule"/> sees it.</summary>
/// <param name="Author">Owns the work that the records start; null for nobody.</param>
/// <param name="IsNode">The cluster writes in its own name.</param>
/// <param name="IsLocal">This process has built the batch, so its checksum needs no verification.</param>
/// <param name="Deferred">The values that such a batch still lacks.</param>
public readonly record struct BatchWriter(Caller? Author, bool IsNode, bool IsLocal = false, DeferredValues? Deferred = null);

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
