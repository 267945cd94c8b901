using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Records;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;

namespace LogCluster.DeliveryEngine.Exchanges;

/// <summary>
/// Copies records into an exchange partition from the same partition of its <c>exchange.source</c> topic. The position is committed with
/// the messages, so each record is copied once. Record headers are not interpreted as instructions. Not thread-safe.
/// </summary>
internal sealed class SourceReader(ExchangeContext exchange, Dispatcher dispatcher, TurnSteps steps, ExchangeServices services)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(200);

    private readonly TopicPartition _source = new(exchange.Source!.Topic, exchange.Id.Partition);
    private readonly (long From, long To) _range = exchange.Source.Ranges.ElementAtOrDefault(exchange.Id.Partition);
    private bool _isFetching;

    /// <summary>The last fetch response, retained until all its records are routed.</summary>
    private FetchedBatches? _fetched;

    /// <summary>Initializes a new exchange's source position to the start of its offset range.</summary>
    public void Begin() => State.SourcePosition = Math.Max(State.SourcePosition, _range.From);

    /// <summary>The number of offsets that are still to be read.</summary>
    public long LeftCount => _range.To - State.SourcePosition;

    /// <summary>The reason why the source cannot be read, or null.</summary>
    public WaitReason? WaitReason { get; private set; }

    public int MemoryBytes => _fetched?.Bytes?.Length ?? 0;

    private ExchangeState State => exchange.State;

    /// <summary>Routes the records that have been fetched, and fetches more. True if there is something to commit.</summary>
    public bool Advance()
    {
        var position = State.SourcePosition;
        if (_fetched is not null)
            _fetched = TryRouteAll(_fetched) ? null : _fetched;
        if (State.SourceId.IsZero)
            State.SourceId = services.Image.FindTopic(_source.Topic)?.Id ?? default;
        if (LeftCount > 0 && _fetched is null && !_isFetching)
            FetchIfAllowed();
        return State.SourcePosition != position;
    }

    /// <summary>
    /// Starts a fetch if the owner may read the source. Otherwise the position is retained, and copying resumes when the permission
    /// returns.
    /// </summary>
    private void FetchIfAllowed()
    {
        var owner = exchange.SenderOf(exchange.Instructions.Owners.GetValueOrDefault(_source.Topic));
        if (services.Producer.Owners.FindDenial(owner, new TopicPermission(AclOperation.Read, _source.Topic)) is { } denial)
            WaitReason = WaitReasons.SourceDenied(denial);
        else
            steps.Watch(FetchAsync(owner, State.SourceId, State.SourcePosition));
    }

    private async Task FetchAsync(Sender? owner, Uuid topicId, long offset)
    {
        _isFetching = true;
        var bytesMax = Math.Min(exchange.StepBytes, services.Producer.Owners.BytesMax(owner, QuotaKeys.Consume));
        var fetched = await services.Consumer.FetchAsync(_source, topicId, offset, new(State.SourceEpoch), bytesMax);
        await services.Producer.Owners.PayFetchedAsync(owner, fetched.Bytes?.Length ?? 0, () => steps.IsClosed);
        if (fetched.Bytes is null or [])
            await Task.Delay(RetryPause, services.Time);
        steps.Post(() =>
        {
            _fetched = fetched;
            _isFetching = false;
        });
    }

    /// <summary>Routes the fetched records from the current position on. False if the turn is full first.</summary>
    private bool TryRouteAll(FetchedBatches fetched)
    {
        if (fetched.Diverging is { } common)
        {
            State.SourcePosition = Math.Max(common.Offset, _range.From);
            State.SourceEpoch = common.Offset > _range.From ? common.Epoch.Value : LeaderEpoch.None.Value;
        }

        var deleted = Math.Clamp(
            fetched.LogStartOffset - State.SourcePosition,
            0,
            fetched.Error == ErrorCode.OffsetOutOfRange ? LeftCount : 0
        );
        State.SourceLost += deleted;
        State.SourcePosition += deleted;
        if (deleted > 0)
            State.SourceEpoch = LeaderEpoch.None.Value;
        WaitReason =
            fetched.Error == ErrorCode.None || deleted > 0 ? null : WaitReason.Other($"source {_source} responds with {fetched.Error}");
        var aborted = new AbortedBatches(fetched.Aborted);
        foreach (var batch in new RecordBatchEnumerator(fetched.Bytes))
        {
            if (!batch.IsCrcValid())
                throw new IOException($"source {_source} is damaged at offset {batch.BaseOffset}");
            var isHidden = aborted.Hides(batch) || batch.Header.IsControl || batch.LastOffset < State.SourcePosition;
            var isDone = isHidden || TryRouteAll(batch);
            if (!isDone)
                return false;
            State.SourcePosition = Math.Clamp(batch.Header.NextOffset, State.SourcePosition, _range.To);
            State.SourceEpoch = batch.Header.LeaderEpoch.Value;
        }

        return true;
    }

    private bool TryRouteAll(in RecordBatchView batch)
    {
        // Without it, a compressed backlog would grow many times on its way through the store.
        exchange.Store.Blobs.Codec = batch.Header.Codec;
        using var records = new RecordReader(batch);
        while (records.MoveNext() && records.Current.Offset < _range.To)
        {
            if (records.Current.Offset < State.SourcePosition)
                continue;
            if (exchange.IsTurnFull)
                return false;
            var message = ExchangeMessages.CopyOf(records.Current);
            message.IsCopy = true;
            message.Codec = (sbyte)batch.Header.Codec;
            message.TimestampMs = records.Current.TimestampMs;
            message.DueMs = exchange.WallClockMs;
            dispatcher.Route(message);
            State.SourcePosition = message.Offset + 1;
            State.SourceEpoch = batch.Header.LeaderEpoch.Value;
            State.SourceCopied++;
        }

        return records.Fault == RecordFault.None
            ? true
            : throw new IOException($"source {_source} cannot be read at offset {State.SourcePosition}: {records.Fault.Describe()}");
    }
}
