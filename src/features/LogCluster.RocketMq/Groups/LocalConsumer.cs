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

    /// <summary>Covers the encoded and the decoded form of a subscription, here and at the coordinator.</summary>
    private const long CopyCount = 8;

    /// <summary>How long a queue counts as allocated after a pull or a commit. Clients commit each allocated queue every 5 s.</summary>
    private const int AllocatedMs = 7_000;

    private readonly MemoryBudget _memory;
    private readonly Dictionary<TopicPartition, QueueUse> _queues = [];
    private readonly Dictionary<string, RocketMqGroup.Subscription> _pulledFilters = new(StringComparer.Ordinal);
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
        Reserve(CopyCount * (encoded.Length - _heartbeat.Length));
        (Member, _heartbeat) = (member, encoded);
        return true;
    }

    /// <summary>Records the filter of a pull if the heartbeat has only a placeholder for its topic.</summary>
    public void SetPulledFilter(RocketMqGroup.Subscription filter)
    {
        var known = _pulledFilters.GetValueOrDefault(filter.Topic);
        if (known?.Expression == filter.Expression || !HasPlaceholderFor(filter.Topic))
            return;
        Reserve(
            known is null
                ? QueueBytes + (CopyCount * filter.Expression.Length)
                : CopyCount * (filter.Expression.Length - known.Expression.Length)
        );
        _pulledFilters[filter.Topic] = filter;
    }

    /// <summary>Returns whether the client has pulled or committed a queue since its last offset query.</summary>
    public bool HasPositionIn(MessageQueue queue) => _queues.ContainsKey(queue.Key);

    /// <summary>Records the use of a queue. Returns false if the client's position belongs to a deleted topic of the same name.</summary>
    public bool TryUse(MessageQueue queue, long monotonicMs)
    {
        if (!_queues.TryGetValue(queue.Key, out var known))
            Reserve(QueueBytes);
        else if (known.TopicId != queue.TopicId)
            return false;
        _queues[queue.Key] = known with { TopicId = queue.TopicId, UsedMs = monotonicMs };
        return true;
    }

    /// <summary>
    /// Records a pull of a client that retains its former commit after a move. From a move on, only the offsets between that move and the
    /// latest pull can be real progress.
    /// </summary>
    /// <param name="committed">The offset that the pull commits. One beyond the pull reveals a move.</param>
    /// <param name="isReset">Whether the pull completes an offset reset.</param>
    public void LimitCommits(MessageQueue queue, long offset, long? committed, bool isReset)
    {
        var use = _queues[queue.Key];
        if (isReset || use.ValidCommits is not null || committed > offset)
            _queues[queue.Key] = use with { ValidCommits = (isReset ? offset : Math.Min(use.ValidCommits?.Min ?? offset, offset), offset) };
    }

    /// <summary>Returns whether a commit is outside the range of <see cref="LimitCommits"/>.</summary>
    public bool IsStale(MessageQueue queue, long commit) =>
        _queues.GetValueOrDefault(queue.Key).ValidCommits is var (min, max) && (commit < min || commit > max);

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
            PulledFilters = [.. _pulledFilters.Values.Where(filter => HasPlaceholderFor(filter.Topic))],
        };
    }

    public void Dispose() => Reserve(-_reservedBytes);

    private bool HasPlaceholderFor(string topic) => Member?.Subscriptions.Exists(one => one.IsPlaceholder && one.Topic == topic) == true;

    private void Reserve(long bytes)
    {
        if (bytes <= 0)
            _memory.Release(-bytes);
        else if (!_memory.TryAcquire(bytes))
            throw Request.OutOfMemory(_memory);
        _reservedBytes += bytes;
        Invariant.Check(_reservedBytes >= 0);
    }

    private readonly record struct QueueUse(Uuid TopicId, long UsedMs, (long Min, long Max)? ValidCommits);
}
