using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Stores;

/// <summary>
/// A queue without priorities: it borrows records from the <see cref="SharePartition"/> of its group, beside that group's members.
/// <para>
/// A window lends only its first available record. So a claim, or a settlement of a record that is not out, is noted first. Before the
/// next take the store borrows up to the last such record, and gives the others back. A claim beyond a full window waits for its record.
/// </para>
/// </summary>
internal sealed class ShareStore(AmqpQueue queue, SharePartition share, AmqpContext node) : TopicStore(queue, share, node)
{
    private const int RereadAfterMs = 1_000;

    private readonly HashSet<long> _borrowed = [];

    /// <summary>Null for a claim.</summary>
    private readonly Dictionary<long, Settlement?> _noted = [];

    /// <summary>The loans that have ended, until the window learns of them in one call.</summary>
    private readonly List<(long Offset, Settlement Settlement)> _ended = [];

    private bool _hasNewNotes;
    private long _rereadAtMs = long.MaxValue;

    public override long CountReady()
    {
        UpdateWindow();
        return Share.Measure()!.Available;
    }

    protected override void TakeNext(int countMax, long bytesMax, List<StoredMessage> taken)
    {
        _rereadAtMs = long.MaxValue;
        while (taken.Count == 0 && _rereadAtMs == long.MaxValue)
        {
            UpdateWindow();
            var lent = Share.Lend(countMax, bytesMax);
            if (lent.Count == 0)
                return;
            if (Borrow(lent) is [_, ..] free)
                Read(free, bytesMax, taken);
        }
    }

    protected override RecordState StateOf(long offset)
    {
        if (_borrowed.Contains(offset))
            return RecordState.Lent;
        EndLoans();
        var state = Share.StateOf(offset);
        if (state == RecordState.Done || !_noted.TryGetValue(offset, out var outcome))
            return state;
        return outcome is null ? RecordState.Lent : RecordState.Done;
    }

    public override void Claim(long offset)
    {
        if (!_borrowed.Contains(offset))
            _hasNewNotes |= _noted.TryAdd(offset, null);
    }

    public override void Settle(long offset, Settlement outcome)
    {
        base.Settle(offset, outcome);
        if (_borrowed.Remove(offset))
        {
            _ended.Add((offset, outcome == Settlement.Requeued && Queue.Terms.CountsDeliveries ? Settlement.Failed : outcome));
        }
        else if (_noted.GetValueOrDefault(offset) is null)
        {
            _noted.Remove(offset);
            if (outcome is Settlement.Accepted or Settlement.Rejected)
                _hasNewNotes |= _noted.TryAdd(offset, outcome);
        }
    }

    public override void Purge()
    {
        base.Purge();
        UpdateWindow();
        Share.Purge();
    }

    public override Task<bool> StoreAsync(OwnerNotes notes)
    {
        UpdateWindow();
        return base.StoreAsync(notes);
    }

    public override long Maintain()
    {
        var dueMs = base.Maintain();
        UpdateWindow();
        if (_rereadAtMs <= Node.MonotonicMs)
            _rereadAtMs = long.MaxValue;
        return Math.Min(dueMs, _rereadAtMs);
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
            reached < lastNoted && Share.Lend(RecordsAtOnce, long.MaxValue) is [.., var last] lent;
            reached = last.Offset
        )
        {
            others.AddRange(Borrow(lent));
            EndLoans();
        }

        others.ForEach(record => Settle(record.Offset, Settlement.Unseen));
        EndLoans();
        foreach (var (offset, outcome) in _noted.ToList())
        {
            if (outcome is not null)
                Share.ArchiveAhead(offset);
            if (Share.StateOf(offset) == RecordState.Done)
                _noted.Remove(offset);
        }
    }

    private void EndLoans()
    {
        if (_ended.Count > 0)
            Share.Settle(_ended);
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
        var handled = Messages.Read(records, bytesMax, taken);
        if (handled == 0)
            _rereadAtMs = Node.MonotonicMs + RereadAfterMs;
        for (int i = 0, next = 0; i < records.Count; i++)
        {
            if (next < taken.Count && taken[next].Offset == records[i].Offset)
                next++;
            else
                Settle(records[i].Offset, i < handled ? Settlement.Missing : Settlement.Unseen);
        }
    }
}
