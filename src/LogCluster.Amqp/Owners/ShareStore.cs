using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Messaging.Queues;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Amqp.Owners;

/// <summary>
/// A durable queue: it borrows records from the <see cref="SharePartition"/> of the queue's group, beside that group's members.
/// <para>
/// A window lends only its first available record. So a claim, or a settlement of a record that is not out, is noted first. Before the
/// next take the store borrows up to the last such record, and gives the others back. A note beyond a full window waits for its record.
/// </para>
/// </summary>
internal sealed class ShareStore(AmqpQueue queue, SharePartition share, AmqpContext node) : IQueueStore
{
    private const int RereadAfterMs = 1_000;

    private readonly HashSet<long> _borrowed = [];

    /// <summary>Null for a claim.</summary>
    private readonly Dictionary<long, Settlement?> _noted = [];

    /// <summary>The loans that have ended, until the window learns of them in one call.</summary>
    private readonly List<(long Offset, Settlement Settlement)> _ended = [];

    private MonitorWatch? _records;
    private MonitorWatch? _offers;
    private bool _hasNewNotes;
    private long _rereadAtMs = long.MaxValue;
    private long _trimAtMs;

    public bool IsClosed => share.IsClosed;

    public bool HadOwner => share.InheritedEndOffset >= 0;

    /// <summary>After a failed open: another load would fail too.</summary>
    public bool LacksState => !share.NeedsSuccessor;

    public int LeaderEpoch { get; } = share.Source.Leadership.Epoch.Value;

    private PartitionLog Log => share.Source.Log;

    public Task<bool> OpenAsync(Action wake)
    {
        _records = new(share.Source.HighWatermark, wake);
        _offers = new(share.Offers, wake);
        return share.WaitUntilLoadedAsync();
    }

    public long CountReady()
    {
        UpdateWindow();
        return share.Measure()!.Available;
    }

    public void Take(int countMax, long bytesMax, List<StoredMessage> taken)
    {
        _records!.Arm();
        _offers!.Arm();
        _rereadAtMs = long.MaxValue;
        while (taken.Count == 0 && _rereadAtMs == long.MaxValue)
        {
            UpdateWindow();
            var lent = share.Lend(countMax, bytesMax);
            if (lent.Count == 0)
                return;
            if (Borrow(lent) is [_, ..] free)
                Read(free, bytesMax, taken);
        }
    }

    public bool IsSame(long offset, int leaderEpoch) =>
        leaderEpoch == LeaderEpoch || (Log.LeaderEpochs.EndOffsetFor(new(leaderEpoch), Log.LogEndOffset) is { } end && offset < end.Offset);

    public void Claim(long offset)
    {
        if (!_borrowed.Contains(offset))
            _hasNewNotes |= _noted.TryAdd(offset, null);
    }

    public void Settle(long offset, Settlement outcome)
    {
        if (_borrowed.Remove(offset))
        {
            _ended.Add((offset, outcome));
        }
        else if (_noted.GetValueOrDefault(offset) is null)
        {
            _noted.Remove(offset);
            if (outcome is Settlement.Accepted or Settlement.Rejected)
                _hasNewNotes |= _noted.TryAdd(offset, outcome);
        }
    }

    public void Purge()
    {
        UpdateWindow();
        share.Purge();
    }

    public async Task<bool> StoreAsync()
    {
        UpdateWindow();
        return await share.StoreAsync() == ErrorCode.None;
    }

    public long Maintain()
    {
        _offers!.Arm();
        UpdateWindow();
        if (_rereadAtMs <= node.MonotonicMs)
            _rereadAtMs = long.MaxValue;
        if (!queue.Record.OwnsTopic)
            return _rereadAtMs;
        if (node.MonotonicMs >= _trimAtMs)
            Trim();
        if (Log.LogStartOffset < Log.LogEndOffset)
            return Math.Min(_rereadAtMs, _trimAtMs);
        // An empty queue has no timer, but must notice its next record. That may have come just now.
        _records!.Arm();
        return Log.LogStartOffset < Log.LogEndOffset ? _trimAtMs : long.MaxValue;
    }

    public void Close()
    {
        _records?.Stop();
        _offers?.Stop();
        // Its successor has no loans, and marks their records as redelivered.
        share.Close();
    }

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

    private void UpdateWindow()
    {
        EndLoans();
        if (!_hasNewNotes)
            return;
        _hasNewNotes = false;
        const int RecordsAtOnce = 256;
        var lastNoted = _noted.Keys.DefaultIfEmpty(-1).Max();
        var others = new List<OpenRecord>();
        for (
            var reached = -1L;
            reached < lastNoted && share.Lend(RecordsAtOnce, long.MaxValue) is [.., var last] lent;
            reached = last.Offset
        )
        {
            others.AddRange(Borrow(lent));
            EndLoans();
        }

        others.ForEach(record => Settle(record.Offset, Settlement.Unseen));
        EndLoans();
        var startOffset = share.StoredStartOffset;
        foreach (var offset in _noted.Keys.Where(offset => offset < startOffset).ToList())
            _noted.Remove(offset);
    }

    private void EndLoans()
    {
        if (_ended.Count > 0)
            share.Settle(_ended);
        _ended.Clear();
    }

    /// <summary>Applies the notes to records that the window has lent, and returns those without one.</summary>
    private List<OpenRecord> Borrow(List<OpenRecord> lent)
    {
        var free = new List<OpenRecord>(lent.Count);
        foreach (var record in lent)
        {
            _borrowed.Add(record.Offset);
            if (!_noted.Remove(record.Offset, out var outcome))
                free.Add(record);
            else if (outcome is not null)
                Settle(record.Offset, outcome.Value);
        }

        return free;
    }

    /// <summary>Turns records into messages, and gives back those that it does not get to.</summary>
    private void Read(List<OpenRecord> records, long bytesMax, List<StoredMessage> taken)
    {
        var handled = 0;
        if (share.Log.Read(records) is { } data)
        {
            using var region = data.Region;
            using var copy = region is null ? null : new PooledBuffer(region.Length);
            region?.CopyTo(0, copy!.Span);
            handled = Decode(copy is null ? data.Memory.Span : copy.Span, records, bytesMax, taken);
        }

        if (handled == 0)
            _rereadAtMs = node.MonotonicMs + RereadAfterMs;
        foreach (var record in records.Skip(handled))
            Settle(record.Offset, Settlement.Unseen);
    }

    /// <summary>Returns how many of the wanted records it has found, or has shown to be missing.</summary>
    private int Decode(ReadOnlySpan<byte> batches, List<OpenRecord> wanted, long bytesMax, List<StoredMessage> taken)
    {
        var next = 0;
        foreach (var batch in new RecordBatchEnumerator(batches))
        {
            if (!batch.IsCrcValid())
            {
                share.Source.Faults.ReportDamage(wanted[next].Offset);
                return next;
            }

            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                var record = records.Current;
                SkipMissing(belowOffset: record.Offset);
                if (next < wanted.Count && wanted[next].Offset == record.Offset)
                {
                    var isRedelivered = wanted[next].DeliveryCount > 0 || record.Offset < share.InheritedEndOffset;
                    taken.Add(new(record.Offset, isRedelivered, record.TimestampMs, MessageRecords.ToMessage(record, queue.Name)));
                    bytesMax -= taken[^1].Message.Bytes.Length;
                    next++;
                }

                if (next == wanted.Count || bytesMax <= 0)
                    return next;
            }

            if (records.Fault != RecordFault.None)
                return next;
        }

        SkipMissing(belowOffset: long.MaxValue);
        return next;

        void SkipMissing(long belowOffset)
        {
            for (; next < wanted.Count && wanted[next].Offset < belowOffset; next++)
                Settle(wanted[next].Offset, Settlement.Missing);
        }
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
