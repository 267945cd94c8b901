using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Node.Controllers;
using LogCluster.Records;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Node.Records;

/// <summary>
/// An immutable state that this node builds from the committed records of one partition, on demand. Thread-safe; the protected members
/// run in one refresh at a time. A refresh has three steps:
/// <list type="number">
/// <item>It gets the high watermark from the leader. A local leader that may have been deposed does not count.</item>
/// <item>It fetches and applies batches up to that offset. It starts over after a truncation, a missed tombstone or a new topic id.</item>
/// <item>It publishes the state. A partial state is never published, so a damaged batch fails the refresh.</item>
/// </list>
/// </summary>
public abstract class MaterializedView<TState>(TopicPartition source, InternalConsumer consumer, FencingGate gate, TimeProvider time)
    where TState : class
{
    private readonly AsyncLock _turn = new();
    private volatile TState? _published;
    private volatile int _readCount;

    // Guarded by the turn.
    private (Uuid Topic, long NextOffset, LeaderEpoch Epoch) _position;
    private long _caughtUpMs;
    private CompactionMark? _mark;
    private bool _isCurrent;

    public TopicPartition Source => source;

    /// <summary>The state as of the last successful refresh; null before the first one.</summary>
    public TState? Published => _published;

    /// <summary>The id of the topic; null while it is missing or must not be read.</summary>
    protected abstract Uuid? TopicId { get; }

    /// <summary>
    /// How long the topic retains tombstones, in milliseconds. An older view is rebuilt, because not every leader reports compaction marks.
    /// </summary>
    protected virtual long TombstoneRetentionMs => long.MaxValue;

    protected long MonotonicMs => time.MonotonicMs();

    private static int FetchBytes => Knob.Of(1 << 20);

    /// <summary>
    /// Returns a state with all records that were committed before this call; null if the partition cannot be read now. Concurrent callers
    /// share one read.
    /// </summary>
    public async Task<TState?> RefreshAsync()
    {
        var calledAfter = _readCount;
        using var turn = await _turn.AcquireAsync();
        if (_readCount == calledAfter)
        {
            _readCount++;
            // If the read throws, the callers that share it must not get the previous result.
            _isCurrent = false;
            _isCurrent = await TryCatchUpAsync();
        }

        return _isCurrent ? _published : null;
    }

    /// <summary>Discards everything that has been applied.</summary>
    protected abstract void Clear();

    /// <summary>Applies one committed record, whose memory is valid only during the call.</summary>
    protected abstract void Apply(in RecordView record);

    /// <summary>Returns an immutable snapshot of the applied records, which end below this offset.</summary>
    protected abstract TState Build(long nextOffset);

    private async Task<bool> TryCatchUpAsync()
    {
        if (TopicId is not { } topicId || await consumer.FindHighWatermarkAsync(source) is not { } endOffset)
            return false;
        if (gate.IsInDoubt && consumer.LeadsWithoutLease(source))
            return false;
        if (topicId != _position.Topic || (endOffset != _position.NextOffset && MonotonicMs - _caughtUpMs > TombstoneRetentionMs / 2))
            Reset(topicId);
        // A position beyond the end also needs a fetch, which detects the truncation.
        for (var isAtEnd = _position.NextOffset == endOffset; !isAtEnd; isAtEnd = _position.NextOffset >= endOffset)
        {
            // A long log must not block the thread of a connection.
            await Task.Yield();
            var before = _position.NextOffset;
            var fetched = await consumer.FetchAsync(source, topicId, before, _position.Epoch, FetchBytes);
            if (fetched.Diverging is not null || (_position.Epoch != LeaderEpoch.None && fetched.Mark?.Invalidates(before, _mark) == true))
                Reset(topicId);
            else if (fetched.Error == ErrorCode.OffsetOutOfRange && fetched.LogStartOffset > before)
                _position.NextOffset = fetched.LogStartOffset;
            else if (fetched.Error == ErrorCode.None)
                ApplyBatches(fetched);
            if (_position.NextOffset == before)
                return false;
        }

        _caughtUpMs = MonotonicMs;
        _published = Build(_position.NextOffset);
        return true;
    }

    private void Reset(Uuid topicId)
    {
        Clear();
        (_position, _caughtUpMs) = ((topicId, 0, LeaderEpoch.None), MonotonicMs);
    }

    private void ApplyBatches(FetchedBatches fetched)
    {
        _mark = fetched.Mark;
        var aborted = new AbortedBatches(fetched.Aborted);
        foreach (var batch in new RecordBatchEnumerator(fetched.Bytes))
        {
            if (!batch.IsCrcValid())
                return;
            var isVisible = !aborted.Hides(batch) && !batch.Header.IsControl;
            using var records = new RecordReader(batch);
            while (isVisible && records.MoveNext())
            {
                if (records.Current.Offset >= _position.NextOffset)
                    Apply(records.Current);
            }

            (_position.NextOffset, _position.Epoch) = (batch.Header.NextOffset, batch.Header.LeaderEpoch);
        }
    }
}
