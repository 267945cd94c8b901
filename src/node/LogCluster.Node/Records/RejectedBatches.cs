using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// Prevents pipelined batches from overtaking a rejected batch of an idempotent producer. A log accepts any sequence from an
/// unknown producer, whose state may have expired. If it appended the second batch, every retry of the first would be out of order. The
/// node therefore remembers the earliest rejected batch, even if the partition does not exist yet, and defers later ones. Thread-safe.
/// <para>
/// The first batch may also be at a former leader. An unknown producer that starts after sequence 0 is therefore deferred once. Producers
/// retry in sequence order, so the retry of that batch proves that no earlier batch is outstanding.
/// </para>
/// <para>
/// The log itself rejects a known producer's batch that follows a rejected one, but with a sequence error. librdkafka would then bump its
/// epoch, and resend all unacknowledged batches, including those that the log contains. That batch is therefore deferred too.
/// </para>
/// </summary>
internal sealed class RejectedBatches(TimeProvider time)
{
    /// <summary>
    /// How long a rejection is remembered: the default client request timeout. A producer may abandon its batch, so deferral must end.
    /// </summary>
    private const long RetentionMs = 30_000;

    /// <summary>
    /// The number of insertions between evictions, and of newest entries that an eviction retains. It limits the table to a few megabytes.
    /// </summary>
    private const int EvictionCount = 10_000;

    private readonly ConcurrentDictionary<Key, Rejection> _rejections = new();
    private int _addedCount;

    /// <summary>When the newest entry expires, on the monotonic clock; later appends skip the table.</summary>
    private long _endMs;

    /// <summary>Returns a retriable error if the batch must wait for the retry of an earlier batch; otherwise null.</summary>
    /// <param name="hadOtherLeader">Whether the producer may have sent an earlier batch to another broker.</param>
    public ProduceResult? Defer(ProducedBatch batch, Partition? partition, bool hadOtherLeader)
    {
        if (partition is not { IsClosed: false } || !(hadOtherLeader || HasEntries()) || !TryRead(batch, out var key, out var sequence))
            return null;
        if (partition.Log.FindProducer(key.ProducerId) is not null)
            return null;
        var earliest = Find(key)?.Sequence;
        if (earliest is null || !ProducerSequence.IsAfter(sequence, earliest.Value))
        {
            if (!hadOtherLeader || sequence <= 0 || sequence == earliest)
                return null;
            Add(key, sequence);
        }

        // A follower does not leave the rejection to the append, because it may become the leader before the append begins.
        return partition.IsLeader ? ProduceResult.Deferred : ProduceResult.Refused(ErrorCode.NotLeaderOrFollower);
    }

    /// <summary>Returns whether a batch follows a rejected batch of its producer, which explains a gap in the sequence.</summary>
    public bool FollowsRejection(ProducedBatch batch) =>
        HasEntries()
        && TryRead(batch, out var key, out var sequence)
        && Find(key) is { } earliest
        && ProducerSequence.IsAfter(sequence, earliest.Sequence);

    /// <summary>Records the outcome of a batch that was not deferred.</summary>
    /// <param name="isAwaited">Whether the partition is verifying the batch's transaction, and itself awaits a first batch's retry.</param>
    public void OnResult(ProducedBatch batch, Partition? partition, ErrorCode error, bool isAwaited = false)
    {
        var isOversized = error == ErrorCode.MessageTooLarge;
        if (!(error.IsRetriable() || isOversized || HasEntries()) || !TryRead(batch, out var key, out var sequence))
            return;
        var isKnown = partition is { IsClosed: false } && partition.Log.FindProducer(key.ProducerId) is not null;
        if (isAwaited && !isKnown)
            return;
        // The Java producer splits an oversized batch, and retries its sequences.
        if (error.IsRetriable() || (isOversized && !isKnown))
            Add(key, sequence);
        // The retry of an earlier batch does not close the gap.
        else if (Find(key) is { } earliest && !(isKnown && ProducerSequence.IsAfter(earliest.Sequence, sequence)))
            _rejections.TryRemove(key, out _);
    }

    private void Add(Key key, int sequence)
    {
        var known = Find(key);
        if (known is null && Interlocked.Increment(ref _addedCount) % EvictionCount == 0)
            Evict();
        var endMs = time.MonotonicMs() + RetentionMs;
        _rejections[key] = new(known is not null && ProducerSequence.IsAfter(sequence, known.Sequence) ? known.Sequence : sequence, endMs);
        Volatile.Write(ref _endMs, endMs);
    }

    private void Evict()
    {
        foreach (var (rank, entry) in _rejections.ToArray().OrderByDescending(entry => entry.Value.EndMs).Index())
        {
            if (rank >= EvictionCount || entry.Value.EndMs <= time.MonotonicMs())
                _rejections.TryRemove(entry);
        }
    }

    private Rejection? Find(Key key) => _rejections.TryGetValue(key, out var found) && found.EndMs > time.MonotonicMs() ? found : null;

    private bool HasEntries() => Volatile.Read(ref _endMs) is > 0 and var endMs && endMs > time.MonotonicMs();

    private static bool TryRead(ProducedBatch batch, out Key key, out int sequence)
    {
        (key, sequence) = (default, 0);
        if (batch.Records.IsNull || RecordBatchHeader.TryRead(batch.Records.Memory.Span, out var header) != BatchReadStatus.Complete)
            return false;
        (key, sequence) = (new(batch.Topic, batch.Partition, header.ProducerId, header.ProducerEpoch), header.BaseSequence);
        return header.HasProducerId && batch.Topic.Name.Length <= TopicNames.LengthMax;
    }

    private readonly record struct Key(TopicKey Topic, int Partition, long ProducerId, short ProducerEpoch);

    private sealed record Rejection(int Sequence, long EndMs);
}
