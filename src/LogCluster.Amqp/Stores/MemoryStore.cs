using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Wire;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Stores;

/// <summary>
/// A temporary queue. It may grow as large as the memory that it leaves free in the node's budget, so one whose consumer is stuck does not
/// crowd out the others.
/// </summary>
internal sealed class MemoryStore(int priorityMax, Principal? user, AmqpContext node) : IQueueStore
{
    private readonly MemoryCharge _memory = new(node.Budgets.AmqpTemporary);
    private readonly Dictionary<long, StoredMessage> _messages = [];
    private readonly PriorityOrder _order = new(priorityMax, new(), default);
    private long _messageBytes;
    private long _readyBodyBytes;

    public bool IsClosed => false;

    public long EndOffset => _order.EndOffset;

    public bool HadOwner => false;

    public bool IsHeld => false;

    /// <summary>At random, because a store that replaces a failed one counts from 0 again.</summary>
    public int LeaderEpoch { get; } = node.NewNumber();

    public Task<bool> OpenAsync(Action wake) => Task.FromResult(true);

    public OwnerNotes ReadNotes() => new();

    public bool TryAppend(AmqpMessage message)
    {
        var freeBytes = node.Budgets.AmqpTemporary.FreeBytes - message.MemoryBytes;
        if (_memory.Bytes > freeBytes || !node.TemporaryShares.HasRoom(user, freeBytes))
            return false;
        _messages.Add(_order.EndOffset, new(_order.EndOffset, IsRedelivered: false, node.Runtime.WallClockMs, message));
        _order.Add(_order.EndOffset, message.Properties.Priority);
        _readyBodyBytes += message.Body.Length;
        Charge(message.MemoryBytes);
        return true;
    }

    public long CountReady() => _order.ReadyCount;

    public (long Count, long Bytes)? Measure() => (CountReady(), _readyBodyBytes);

    public void Take(int countMax, long bytesMax, List<StoredMessage> taken)
    {
        while (taken.Count < countMax && bytesMax > 0 && _order.Take() is var (offset, hasReturned))
        {
            taken.Add(_messages[offset] with { IsRedelivered = hasReturned });
            bytesMax -= taken[^1].Message.Bytes.Length;
            _readyBodyBytes -= taken[^1].Message.Body.Length;
        }
    }

    public IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets) =>
        offsets.Select(offset => (offset, (AmqpMessage?)_messages[offset].Message));

    public bool IsDone(long offset) => !_messages.ContainsKey(offset);

    public bool IsSame(long offset, int leaderEpoch) => leaderEpoch == LeaderEpoch && offset < _order.EndOffset;

    public void Claim(long offset)
    {
        if (_order.StateOf(offset) == RecordState.Available)
            _readyBodyBytes -= _messages[offset].Message.Body.Length;
        _order.Claim(offset);
    }

    public void Settle(long offset, Settlement outcome)
    {
        if (!_messages.TryGetValue(offset, out var stored))
            return;
        Claim(offset);
        _order.Settle(offset, outcome);
        if (outcome.GoesBack())
        {
            _readyBodyBytes += stored.Message.Body.Length;
            return;
        }

        _messages.Remove(offset);
        Charge(-stored.Message.MemoryBytes);
    }

    public void Purge()
    {
        while (_order.Take() is var (offset, _))
            Settle(offset, Settlement.Rejected);
        _readyBodyBytes = 0;
    }

    public Task<bool> StoreAsync(OwnerNotes notes) => Task.FromResult(true);

    public long Maintain()
    {
        const int KeptCapacity = 4_096;
        if (_messages.Count == 0 && _messages.Capacity > KeptCapacity)
            _messages.TrimExcess();
        _order.Shrink();
        return long.MaxValue;
    }

    public void Close() => Charge(-_messageBytes);

    private void Charge(long change)
    {
        _messageBytes += change;
        node.TemporaryShares.Add(user, change);
        _memory.Set(_messageBytes == 0 ? 0 : _messageBytes + _order.MemoryBytes);
    }
}
