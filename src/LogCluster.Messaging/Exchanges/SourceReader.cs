using LogCluster.Core;
using LogCluster.Messaging.Routing;
using LogCluster.Messaging.Shipping;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.Messaging.Exchanges;

/// <summary>
/// Feeds one partition of an exchange from the same partition of its <c>exchange.source</c>. The position is committed together with the
/// messages, so each record is read once. Its headers are no instructions. Not thread-safe.
/// </summary>
internal sealed class SourceReader
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(200);

    private readonly ExchangeContext _exchange;
    private readonly Dispatcher _dispatcher;
    private readonly TopicPartition _source;
    private readonly long _endOffset;
    private Task<FetchedBatches>? _fetch;

    public SourceReader(ExchangeContext exchange, Dispatcher dispatcher, ExchangeSource source)
    {
        var (from, to) = source.Ranges.ElementAtOrDefault(exchange.Id.Partition);
        (_exchange, _dispatcher, _source, _endOffset) = (exchange, dispatcher, new(source.Topic, exchange.Id.Partition), to);
        State.SourcePosition = Math.Max(State.SourcePosition, from);
    }

    public long LeftCount => _endOffset - State.SourcePosition;

    /// <summary>Null while all goes well.</summary>
    public string? Obstacle { get; private set; }

    private ExchangeState State => _exchange.State;

    /// <summary>True if there is something to commit.</summary>
    public bool Advance()
    {
        var position = State.SourcePosition;
        if (_fetch is { IsCompleted: true })
        {
            var isUsedUp = TryRouteAll(_fetch.GetAwaiter().GetResult());
            _fetch = isUsedUp ? null : _fetch;
        }

        if (State.SourceId.IsZero)
            State.SourceId = _exchange.Node.Image.FindTopic(_source.Topic)?.Id ?? default;
        if (LeftCount > 0)
            _fetch ??= _exchange.WakeAfter(FetchAsync(State.SourceId, State.SourcePosition));
        return State.SourcePosition > position;
    }

    private async Task<FetchedBatches> FetchAsync(Uuid topicId, long offset)
    {
        var fetched = await _exchange.Node.Consumer.FetchAsync(_source, topicId, offset, ExchangeContext.TurnBytes);
        if (fetched.Bytes is null or [])
            await Task.Delay(RetryPause, _exchange.Node.Time);
        return fetched;
    }

    /// <summary>False if the turn is full.</summary>
    private bool TryRouteAll(FetchedBatches fetched)
    {
        var deleted = Math.Clamp(
            fetched.LogStartOffset - State.SourcePosition,
            0,
            fetched.Error == ErrorCode.OffsetOutOfRange ? LeftCount : 0
        );
        (State.SourceLost, State.SourcePosition) = (State.SourceLost + deleted, State.SourcePosition + deleted);
        Obstacle = fetched.Error == ErrorCode.None || deleted > 0 ? null : $"source {_source} answers {fetched.Error}";
        var aborted = new AbortedBatches(fetched.Aborted);
        foreach (var batch in new RecordBatchEnumerator(fetched.Bytes))
        {
            if (!batch.IsCrcValid())
                throw new IOException($"source {_source} is damaged at offset {batch.BaseOffset}");
            var isHidden = aborted.Hides(batch) || batch.Header.IsControl || batch.LastOffset < State.SourcePosition;
            var isDone = isHidden || TryRouteAll(batch);
            if (!isDone)
                return false;
            State.SourcePosition = Math.Clamp(batch.Header.NextOffset, State.SourcePosition, _endOffset);
        }

        return true;
    }

    private bool TryRouteAll(in RecordBatchView batch)
    {
        using var records = new RecordReader(batch);
        while (records.MoveNext() && records.Current.Offset < _endOffset)
        {
            if (records.Current.Offset < State.SourcePosition)
                continue;
            if (_exchange.Store.UncommittedBytes >= ExchangeContext.TurnBytes)
                return false;
            var message = ExchangeMessages.CopyOf(records.Current);
            (message.IsCopy, message.TimestampMs, message.DueMs) = (true, records.Current.TimestampMs, _exchange.NowMs);
            _dispatcher.Route(message);
            State.SourcePosition = message.Offset + 1;
            State.SourceCopied++;
        }

        return records.Fault == RecordFault.None
            ? true
            : throw new IOException($"source {_source} cannot be read at offset {State.SourcePosition}: {records.Fault.Describe()}");
    }
}
