using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Topologies;
using LogCluster.Core.Buffers;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Stores;

/// <summary>
/// A durable queue with priorities. It reads each record once, to add it to a <see cref="PriorityOrder"/>, and so does a new owner with the
/// whole backlog. A share state would need a range for each message that overtakes. So this stores the order in its notes, and only moves
/// the start offset of the share partition.
/// </summary>
internal sealed class PriorityStore(int priorityMax, AmqpQueue queue, SharePartition share, AmqpContext node)
    : TopicStore(queue, share, node)
{
    /// <summary>Each write of the state lists these messages.</summary>
    private const int OutCountMax = 10_000;

    private readonly MemoryCharge _memory = new(node.Budgets.Queues);
    private PriorityOrder _order = null!;

    public override async Task<bool> OpenAsync(Action wake)
    {
        if (!await base.OpenAsync(wake))
            return false;
        // Channels may claim all that the former leader has committed.
        while (Share.Source.HighWatermark.Current < Share.InheritedEndOffset && !IsClosed)
            await Share.Source.HighWatermark.WaitForAsync(Share.InheritedEndOffset, TimeSpan.FromSeconds(1));
        _order = new(priorityMax, ReadNotes(), (Share.StoredStartOffset, Share.Source.Log.LogEndOffset));
        for (var endOffset = Messages.EndOffset; _order.EndOffset < endOffset && !IsClosed; await Task.Yield())
            ReadOn();
        return true;
    }

    public override long CountReady()
    {
        CatchUp();
        return _order.ReadyCount + Math.Max(0, Messages.EndOffset - _order.EndOffset);
    }

    public override void Claim(long offset) => _order.Claim(offset);

    public override void Settle(long offset, Settlement outcome)
    {
        base.Settle(offset, outcome);
        if (_order.OutCount == OutCountMax && outcome != Settlement.Unseen)
            Wake();
        _order.Settle(offset, outcome);
    }

    public override void Purge()
    {
        base.Purge();
        _order.SkipTo(Math.Max(_order.EndOffset, Messages.EndOffset));
        _order.Purge();
    }

    public override Task<bool> StoreAsync(OwnerNotes notes)
    {
        var doneBelow = _order.Describe(notes);
        Share.DoneByBorrower = Math.Max(0, _order.EndOffset - doneBelow - _order.ReadyCount - _order.OutCount);
        Share.Purge(doneBelow);
        return base.StoreAsync(notes);
    }

    public override long Maintain()
    {
        CatchUp();
        _order.Shrink();
        _memory.Set(_order.MemoryBytes);
        return base.Maintain();
    }

    public override void Close()
    {
        _memory.Set(0);
        base.Close();
    }

    protected override void TakeNext(int countMax, long bytesMax, List<StoredMessage> taken)
    {
        CatchUp();
        List<(long Offset, bool HasReturned)> chosen = [];
        while (chosen.Count < countMax && _order.OutCount < OutCountMax && _order.Take() is { } next)
            chosen.Add(next);
        var handled = 0;
        foreach (var (offset, stored) in Messages.Read(chosen.ConvertAll(one => one.Offset)))
        {
            if (stored is { } found)
                taken.Add(chosen[handled].HasReturned ? found with { IsRedelivered = true } : found);
            else
                _order.Settle(offset, Settlement.Missing);
            handled++;
            bytesMax -= stored?.Message.Bytes.Length ?? 0;
            if (bytesMax <= 0)
                break;
        }

        chosen[handled..].ForEach(one => _order.Settle(one.Offset, Settlement.Unseen));
        if (taken.Count < handled)
            Wake();
    }

    protected override RecordState StateOf(long offset) => _order.StateOf(offset);

    private void CatchUp()
    {
        WatchRecords();
        for (var i = 0; i < ScansPerCall && _order.EndOffset < Messages.EndOffset; i++)
            ReadOn();
        if (_order.EndOffset < Messages.EndOffset)
            Wake();
    }

    private void ReadOn() =>
        _order.SkipTo(
            Messages.Scan(_order.EndOffset, (in record) =>
                _order.Add(record.Offset, Node.Rules.OrdersByPriority ? MessageRecords.PriorityOf(record) : 0)
            )
        );
}
