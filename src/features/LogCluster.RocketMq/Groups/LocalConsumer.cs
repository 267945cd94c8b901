using LogCluster.Core.Buffers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Topics;

namespace LogCluster.RocketMq.Groups;

/// <summary>
/// The state of one connection in one group. It is a member only while it sends heartbeats. Its group's lock protects it.
/// </summary>
internal sealed class LocalConsumer : IDisposable
{
    private const int EmptyBytes = 4 << 10;
    private const int QueueBytes = 800;

    /// <summary>How long a queue counts as allocated after a pull or a commit. Clients commit each allocated queue every 5 s.</summary>
    private const int AllocatedMs = 7_000;

    private readonly MemoryBudget _memory;
    private readonly Dictionary<TopicPartition, (Uuid TopicId, long UsedMs)> _queues = [];
    private long _reservedBytes;
    private byte[] _heartbeat = [];

    public LocalConsumer(MemoryBudget memory)
    {
        _memory = memory;
        Reserve(EmptyBytes);
    }

    /// <summary>The content of the last heartbeat; null for a connection that only pulls and commits.</summary>
    public RocketMqGroup.Client? Member { get; private set; }

    /// <summary>The time of a member's last heartbeat, or of another connection's last request.</summary>
    public long SeenMs { get; set; }

    /// <summary>Records a heartbeat, and returns whether it differs from the previous one.</summary>
    public bool SetMember(RocketMqGroup.Client member)
    {
        var encoded = VersionPrefix.Encode(new RocketMqGroup { Clients = [member] });
        if (encoded.SequenceEqual(_heartbeat))
            return false;
        // Covers the encoded and the decoded form, here and at the coordinator.
        Reserve(8L * (encoded.Length - _heartbeat.Length));
        (Member, _heartbeat) = (member, encoded);
        return true;
    }

    /// <summary>Records the use of a queue. Returns false if the client's position belongs to a deleted topic of the same name.</summary>
    public bool TryUse(MessageQueue queue, long monotonicMs)
    {
        if (!_queues.TryGetValue(queue.Key, out var known))
            Reserve(QueueBytes);
        else if (known.TopicId != queue.TopicId)
            return false;
        _queues[queue.Key] = (queue.TopicId, monotonicMs);
        return true;
    }

    /// <summary>Records that the client has discarded its position in a queue.</summary>
    public void Forget(MessageQueue queue)
    {
        if (_queues.Remove(queue.Key))
            Reserve(-QueueBytes);
    }

    /// <summary>Describes a member. A broadcasting member stores its offsets itself, so its queues have no lag to monitor.</summary>
    public MemberReport.Member ToReport(long monotonicMs)
    {
        var allocated = _queues.Where(queue => !Member!.IsBroadcasting && monotonicMs - queue.Value.UsedMs < AllocatedMs);
        return new()
        {
            Client = Member!,
            Queues = [.. allocated.Select(one => new RocketMqGroup.Queue { Topic = one.Key.Topic, Partition = one.Key.Partition })],
        };
    }

    public void Dispose() => Reserve(-_reservedBytes);

    private void Reserve(long bytes)
    {
        if (bytes <= 0)
            _memory.Release(-bytes);
        else if (!_memory.TryAcquire(bytes))
            throw Request.OutOfMemory(_memory);
        _reservedBytes += bytes;
        Invariant.Check(_reservedBytes >= 0);
    }
}
