using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Wire;
using LogCluster.Core.Buffers;
using LogCluster.Messaging.Queues;

namespace LogCluster.Amqp.Owners;

/// <summary>
/// A temporary queue. It may grow as large as the memory that it leaves free in the node's budget, so one whose consumer is stuck does not
/// crowd out the others.
/// </summary>
internal sealed class MemoryStore(AmqpContext node) : IQueueStore
{
    private readonly MemoryCharge _memory = new(node.Budgets.AmqpTemporary);
    private readonly Dictionary<long, StoredMessage> _messages = [];

    /// <summary>The messages that wait below <see cref="_nextOffset"/>.</summary>
    private readonly SortedSet<long> _returned = [];

    /// <summary>No message from this offset on was ever taken.</summary>
    private long _nextOffset;
    private long _endOffset;

    public bool IsClosed => false;

    public bool HadOwner => false;

    /// <summary>At random, because a store that replaces a failed one counts from 0 again.</summary>
    public int LeaderEpoch { get; } = node.NewNumber();

    public Task<bool> OpenAsync(Action wake) => Task.FromResult(true);

    public bool TryAppend(AmqpMessage message)
    {
        if (_memory.Bytes + message.MemoryBytes > node.Budgets.AmqpTemporary.FreeBytes)
            return false;
        _memory.Set(_memory.Bytes + message.MemoryBytes);
        _messages.Add(_endOffset, new(_endOffset, IsRedelivered: false, node.Runtime.WallClockMs, message));
        _endOffset++;
        return true;
    }

    public long CountReady() => _returned.Count + _endOffset - _nextOffset;

    public void Take(int countMax, long bytesMax, List<StoredMessage> taken)
    {
        for (var bytes = 0L; taken.Count < countMax && bytes < bytesMax && CountReady() > 0; bytes += taken[^1].Message.Bytes.Length)
            taken.Add(_messages[TakeOffset()]);
    }

    public bool IsSame(long offset, int leaderEpoch) => leaderEpoch == LeaderEpoch && offset < _nextOffset;

    public void Claim(long offset) => _returned.Remove(offset);

    public void Settle(long offset, Settlement outcome)
    {
        if (!_messages.TryGetValue(offset, out var stored))
            return;
        if (outcome is Settlement.Requeued or Settlement.Unseen)
        {
            _messages[offset] = stored with { IsRedelivered = stored.IsRedelivered || outcome == Settlement.Requeued };
            _returned.Add(offset);
            return;
        }

        _messages.Remove(offset);
        _returned.Remove(offset);
        _memory.Set(_memory.Bytes - stored.Message.MemoryBytes);
    }

    public void Purge()
    {
        while (CountReady() > 0)
            Settle(TakeOffset(), Settlement.Rejected);
    }

    public Task<bool> StoreAsync() => Task.FromResult(true);

    public long Maintain()
    {
        const int KeptCapacity = 4_096;
        if (_messages.Count == 0 && _messages.Capacity > KeptCapacity)
            _messages.TrimExcess();
        return long.MaxValue;
    }

    public void Close() => _memory.Set(0);

    private long TakeOffset()
    {
        var offset = _returned.Count > 0 ? _returned.Min : _nextOffset++;
        _returned.Remove(offset);
        return offset;
    }
}
