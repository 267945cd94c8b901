using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;
using LogCluster.Storage;

namespace LogCluster.Amqp.Stores;

/// <summary>A durable queue: its messages are in a topic, and its state is that of a <see cref="SharePartition"/>.</summary>
internal abstract class TopicStore(AmqpQueue queue, SharePartition share, AmqpContext node) : IQueueStore
{
    /// <summary>Limits the time that one call reads in the log.</summary>
    protected const int ScansPerCall = 4;

    private MonitorWatch _records = null!;
    private MonitorWatch _offers = null!;
    private ReadyTally? _tally;
    private long _trimAtMs;

    public bool IsClosed => share.IsClosed;

    public bool IsHeld => share.Group.Settings.IsHeld;

    public bool HadOwner => share.InheritedEndOffset >= 0;

    /// <summary>After a failed open: another load would fail too.</summary>
    public bool LacksState => !share.NeedsSuccessor;

    public int LeaderEpoch { get; } = share.Source.Leadership.Epoch.Value;

    public int PartitionIndex => share.Key.Partition.Partition;

    public long EndOffset => Log.LogEndOffset;

    protected AmqpQueue Queue => queue;

    protected SharePartition Share => share;

    protected AmqpContext Node => node;

    protected MessageLog Messages { get; } = new(queue, share, node.Rules);

    protected Action Wake { get; private set; } = null!;

    private PartitionLog Log => share.Source.Log;

    public virtual Task<bool> OpenAsync(Action wake)
    {
        Wake = wake;
        _records = new(share.Source.HighWatermark, wake);
        _offers = new(share.Offers, wake);
        return share.WaitUntilLoadedAsync();
    }

    public OwnerNotes ReadNotes() =>
        share.BorrowerNotes.IsEmpty ? new() : VersionPrefix.DecodeRecord<OwnerNotes>(share.BorrowerNotes, out _);

    /// <inheritdoc cref="SharePartition.SetUse"/>
    public void SetUse(bool isConsumed, bool isForDelays) => share.SetUse((isConsumed, isForDelays));

    public abstract long CountReady();

    public (long Count, long Bytes)? Measure()
    {
        WatchRecords();
        var endOffset = Messages.EndOffset;
        _tally ??= new(Messages, share.StoredStartOffset, StateOf);
        for (var i = 0; i < ScansPerCall && _tally.EndOffset < endOffset; i++)
            _tally.ReadOn();
        // Messages have left behind its back: by a purge, a late acknowledgement, or to a consumer of Kafka.
        if (_tally.Ready.Count > CountReady())
            _tally = null;
        if (_tally?.EndOffset >= endOffset)
            return _tally.Ready;
        Wake();
        return null;
    }

    public void Take(int countMax, long bytesMax, List<StoredMessage> taken)
    {
        WatchRecords();
        _offers.Arm();
        TakeNext(countMax, bytesMax, taken);
        for (var i = 0; _tally is not null && i < taken.Count; i++)
            _tally.OnTaken(taken[i]);
    }

    public IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets) =>
        Messages.Read(offsets).Select(one => (one.Offset, one.Stored?.Message));

    public bool IsDone(long offset) => offset >= Log.LogEndOffset || StateOf(offset) == RecordState.Done;

    public bool IsSame(long offset, int leaderEpoch) =>
        leaderEpoch == LeaderEpoch || (Log.LeaderEpochs.EndOffsetFor(new(leaderEpoch), Log.LogEndOffset) is { } end && offset < end.Offset);

    public abstract void Claim(long offset);

    public virtual void Settle(long offset, Settlement outcome) => _tally?.OnSettled(offset, outcome);

    public virtual void Purge() => _tally = null;

    public virtual async Task<bool> StoreAsync(OwnerNotes notes)
    {
        share.SetBorrowerNotes(notes is { Letters: [], Cursors: [] } ? [] : VersionPrefix.Encode(notes));
        return await share.StoreAsync() == ErrorCode.None;
    }

    public virtual long Maintain()
    {
        _offers.Arm();
        if (!queue.Record.OwnsTopic)
            return long.MaxValue;
        if (node.MonotonicMs >= _trimAtMs)
            Trim();
        // An empty queue has no timer, but must notice its next record. That may have come just now.
        if (Log.LogStartOffset == Log.LogEndOffset)
            WatchRecords();
        return Log.LogStartOffset < Log.LogEndOffset ? _trimAtMs : long.MaxValue;
    }

    public virtual void Close()
    {
        _records.Stop();
        _offers.Stop();
        // Its successor has no loans, and marks their records as redelivered.
        share.Close();
    }

    protected abstract void TakeNext(int countMax, long bytesMax, List<StoredMessage> taken);

    /// <summary>A message that waits is available, and one that is out is lent.</summary>
    protected abstract RecordState StateOf(long offset);

    /// <summary>Wakes the owner at the next record.</summary>
    protected void WatchRecords() => _records.Arm();

    /// <summary>Deletes the records that are done, and that Kafka's clients have had their time to read.</summary>
    private void Trim()
    {
        var keepMs = node.Config.AmqpKeepMs;
        _trimAtMs = node.MonotonicMs + (keepMs < 0 ? 300_000 : Math.Clamp(keepMs / 4, 1_000, 300_000));
        var doneBelow = share.StoredStartOffset;
        if (keepMs < 0 || doneBelow <= Log.LogStartOffset)
            return;
        var firstKept = Log.FindByTimestamp(Math.Max(0, node.Runtime.WallClockMs - keepMs))?.Offset ?? doneBelow;
        if (firstKept > Log.LogStartOffset)
            _ = share.Source.DeleteBelow(Math.Min(doneBelow, firstKept));
    }

    /// <summary>Wakes once when a monitor advances or closes after it was armed.</summary>
    private sealed class MonitorWatch(OffsetMonitor monitor, Action wake) : IOffsetWaiter
    {
        private IDisposable? _registration;
        private volatile bool _isArmed;

        public void Arm()
        {
            if (_isArmed)
                return;
            _isArmed = true;
            _registration = monitor.Register(monitor.Current + 1, this);
        }

        public void Signal(WaitOutcome outcome)
        {
            _isArmed = false;
            wake();
        }

        public void Stop() => _registration?.Dispose();
    }
}
