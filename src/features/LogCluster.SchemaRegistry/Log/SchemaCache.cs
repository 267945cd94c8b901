using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Records;
using LogCluster.SchemaRegistry.State;
using Microsoft.Extensions.Logging;

namespace LogCluster.SchemaRegistry.Log;

/// <summary>This node's copy of <c>_schemas</c>. It has no loop: a caller that needs the newest state refreshes it. Thread-safe.</summary>
internal sealed partial class SchemaCache(RegistryContext node)
{
    /// <summary>The use of an older state starts a refresh, so that deletes arrive too.</summary>
    private const int RecentMs = 1_000;

    private readonly InternalConsumer _consumer = new(node.Partitions, node.Reads);
    private readonly MemoryCharge _memory = new(node.Runtime.Budgets.Schemas);
    private readonly AsyncLock _turn = new();
    private volatile RegistryState? _published;
    private volatile int _readCount;
    private int _isRenewing;
    private long _askedMs;

    // Only the holder of the turn uses these.
    private StateBuilder _builder = new();
    private (Uuid Topic, long NextOffset, LeaderEpoch Epoch) _position;
    private long _caughtUpMs;
    private bool _isCurrent;

    private static int SchemaFetchBytes => Knob.Of(1 << 20);

    /// <summary>Null until the log was read to its end.</summary>
    public RegistryState? Published => _published;

    private long MonotonicMs => node.Runtime.Time.MonotonicMs();

    /// <summary>The state without a wait. It may lack the newest changes.</summary>
    public RegistryState? UseRecent()
    {
        if (_published is not null && MonotonicMs - Volatile.Read(ref _askedMs) > RecentMs)
            RenewAsync().OnFailure(failure => node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, "schemas", failure));
        return _published;
    }

    /// <summary>
    /// A state with all that was committed before this call; null if there is no leader to say so. Callers that wait together share one
    /// read.
    /// </summary>
    public async Task<RegistryState?> RefreshAsync()
    {
        var calledAfter = _readCount;
        using var turn = await _turn.AcquireAsync();
        if (_readCount == calledAfter)
        {
            _readCount++;
            Volatile.Write(ref _askedMs, MonotonicMs);
            _isCurrent = false;
            _isCurrent = await TryCatchUpAsync();
        }

        return _isCurrent ? _published : null;
    }

    private async Task RenewAsync()
    {
        if (Interlocked.Exchange(ref _isRenewing, 1) == 1)
            return;
        try
        {
            await RefreshAsync();
        }
        finally
        {
            Volatile.Write(ref _isRenewing, 0);
        }
    }

    private async Task<bool> TryCatchUpAsync()
    {
        if (node.Topic is not { } topic || await _consumer.FindHighWatermarkAsync(RegistryContext.Source) is not { } endOffset)
            return false;
        // Half of a restored log would give ids out again.
        if (node.TopicSettings.RestoreIncomplete)
            return false;
        // A leader that hears neither from the controller nor from all its followers may have a successor.
        if (node.Gate.IsInDoubt && node.Partitions.Find(topic.Id, 0) is { IsLeader: true, HasLeaderLease: false })
            return false;
        // Compaction may have removed a tombstone that an idle copy has not seen.
        if (
            topic.Id != _position.Topic
            || (endOffset != _position.NextOffset && MonotonicMs - _caughtUpMs > node.TopicSettings.DeleteRetentionMs / 2)
        )
            Reset(topic.Id);
        for (var isAtEnd = _position.NextOffset == endOffset; !isAtEnd; isAtEnd = _position.NextOffset >= endOffset)
        {
            // A long log must not hold up the thread of a connection.
            await Task.Yield();
            var before = _position.NextOffset;
            var fetched = await _consumer.FetchAsync(RegistryContext.Source, topic.Id, before, _position.Epoch, SchemaFetchBytes);
            if (fetched.Diverging is not null)
                Reset(topic.Id);
            else if (fetched.Error == ErrorCode.OffsetOutOfRange && fetched.LogStartOffset > before)
                _position.NextOffset = fetched.LogStartOffset;
            else if (fetched.Error == ErrorCode.None)
                Apply(fetched);
            if (_position.NextOffset == before)
                return false;
        }

        _caughtUpMs = MonotonicMs;
        _published = _builder.Build(_position.NextOffset);
        _memory.Set(_published.SizeBytes);
        return true;
    }

    private void Reset(Uuid topic) => (_builder, _position, _caughtUpMs) = (new(), (topic, 0, LeaderEpoch.None), MonotonicMs);

    /// <summary>It stops at a damaged batch, whose ids would otherwise be given out again.</summary>
    private void Apply(FetchedBatches fetched)
    {
        var aborted = new AbortedBatches(fetched.Aborted);
        List<long> skipped = [];
        foreach (var batch in new RecordBatchEnumerator(fetched.Bytes))
        {
            if (!batch.IsCrcValid())
                break;
            var isVisible = !aborted.Hides(batch) && !batch.Header.IsControl;
            using var records = new RecordReader(batch);
            while (isVisible && records.MoveNext())
            {
                if (!_builder.TryApply(records.Current.Key.Span.ToArray(), records.Current.Value.ToArray()))
                    skipped.Add(records.Current.Offset);
            }

            (_position.NextOffset, _position.Epoch) = (batch.Header.NextOffset, batch.Header.LeaderEpoch);
        }

        if (skipped.Count > 0)
            LogSchemaRecordsSkipped(node.Runtime.Logging.Of(LogArea.Node), skipped.Count, skipped[0]);
    }

    [LoggerMessage(
        EventId = EventIds.SchemaRecordsSkipped,
        Level = LogLevel.Warning,
        Message = "Skipped {Count} records of _schemas from offset {Offset} on: they are unreadable, or give an id a second schema"
    )]
    private static partial void LogSchemaRecordsSkipped(ILogger logger, int count, long offset);
}
