using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Stores;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// The messages that transactions have sent to a temporary queue. Their memory is reserved before the commit, so a committed message can
/// wait here until the queue has room. Only the queue's leader uses it.
/// </summary>
internal sealed class StagedMessages(IQueueStore store, MemoryBudget budget)
{
    private readonly MemoryCharge _memory = new(budget);
    private readonly Dictionary<(long Id, short Epoch), List<ReadOnlyMemory<byte>>> _undecided = [];
    private readonly Queue<ReadOnlyMemory<byte>> _committed = new();

    /// <summary>Whether committed messages are waiting for room in the queue.</summary>
    public bool IsBlocked => _committed.Count > 0;

    /// <summary>Buffers a transaction's messages, ignoring duplicate requests. Returns a retriable error to apply backpressure.</summary>
    public ErrorCode Stage(StageMessages call)
    {
        var staged = _undecided.GetValueOrDefault(call.Producer) ?? [];
        if (call.StagedCount != staged.Count)
            return call.StagedCount < staged.Count ? ErrorCode.None : ErrorCode.OutOfOrderSequenceNumber;
        if (IsBlocked)
            return ErrorCode.RequestTimedOut;
        var bytes = _memory.Bytes + call.Contents.Sum(SizeOf);
        if (bytes > budget.FreeBytes)
            return ErrorCode.MessageTooLarge;
        _memory.Set(bytes);
        staged.AddRange(call.Contents.Select(content => BodyPool.Retain(content)));
        _undecided[call.Producer] = staged;
        return ErrorCode.None;
    }

    public void Complete((long Id, short Epoch) producer, bool isCommit)
    {
        if (_undecided.Remove(producer, out var staged))
            staged.ForEach(isCommit ? _committed.Enqueue : Release);
        _ = AppendCommitted();
    }

    /// <summary>Moves committed messages into the queue while it has room. Returns true if it moved any.</summary>
    public bool AppendCommitted()
    {
        var count = _committed.Count;
        while (_committed.TryPeek(out var next))
        {
            // The queue may use the memory that was reserved for the message.
            _memory.Set(_memory.Bytes - SizeOf(next));
            var isAppended = store.Append([next]) == 1;
            _memory.Set(_memory.Bytes + SizeOf(next));
            if (!isAppended)
                break;
            Release(_committed.Dequeue());
        }

        Invariant.Check(_undecided.Count + _committed.Count > 0 || _memory.Bytes == 0);
        return _committed.Count < count;
    }

    public void Close()
    {
        foreach (var content in _undecided.Values.SelectMany(staged => staged).Concat(_committed))
            Release(content);
    }

    private static long SizeOf(ReadOnlyMemory<byte> content) => AmqpMessage.MemoryBytesOf(content.Length);

    private void Release(ReadOnlyMemory<byte> content)
    {
        _memory.Set(_memory.Bytes - SizeOf(content));
        BodyPool.Release(content);
    }
}
