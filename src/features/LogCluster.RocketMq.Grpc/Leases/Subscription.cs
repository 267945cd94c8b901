using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Messages;

namespace LogCluster.RocketMq.Grpc.Leases;

/// <summary>One consumer's filter for a topic, the other members' filters, and its waits for the topic's leaders. Thread-safe.</summary>
internal sealed class Subscription(string filter)
{
    private readonly Lock _lock = new();
    private readonly MessageFilter _own = Fields.ParseFilter(filter);
    private readonly Dictionary<string, (MessageFilter Filter, long SeenMs)> _others = new(StringComparer.Ordinal);
    private readonly Dictionary<NodeId, Task> _waits = [];
    private long? _contestedMs;

    public string Filter => filter;

    /// <summary>Whether other members use another filter, or a redriven message for another member was seen recently.</summary>
    public bool IsContested => _others.Count > 0 || _contestedMs is not null;

    /// <summary>The estimated memory of the parsed filters.</summary>
    public long SizeBytes
    {
        get
        {
            lock (_lock)
                return _others.Keys.Append(filter).Sum(text => Message.OverheadBytes + (MessageFilter.BytesPerCharacter * text.Length));
        }
    }

    /// <summary>Adds the filters that the coordinator lists. They expire slowly, because a new coordinator lists none at first.</summary>
    public void OnReported(IEnumerable<string> filters, long monotonicMs)
    {
        lock (_lock)
        {
            foreach (var other in filters.Where(other => other != filter))
                _others[other] = (_others.GetValueOrDefault(other).Filter ?? Fields.ParseFilter(other), monotonicMs);
            foreach (var (old, _) in _others.Where(other => monotonicMs - other.Value.SeenMs > CoordinatorMembers.FilterMemoryMs))
                _others.Remove(old);
            if (monotonicMs - _contestedMs > CoordinatorMembers.FilterMemoryMs)
                _contestedMs = null;
        }
    }

    public void OnContested(long monotonicMs)
    {
        lock (_lock)
            _contestedMs = monotonicMs;
    }

    /// <exception cref="StatusException">The consumer's filter exceeds its work limit for this message.</exception>
    public Interest InterestIn(Message message)
    {
        lock (_lock)
        {
            var matches = _own.Matches(message);
            if (_own.IsExceeded)
                throw new StatusException(
                    V2.Code.IllegalFilterExpression,
                    $"The SQL92 filter is too expensive for the message at offset {message.Offset}. Use fewer text comparisons."
                );
            return matches ? Interest.Own
                : _others.Values.Any(other => other.Filter.Matches(message) || other.Filter.IsExceeded) ? Interest.OtherMember
                : Interest.None;
        }
    }

    /// <summary>Returns whether a leader is known to have no available record.</summary>
    public bool IsWaitingFor(NodeId leader)
    {
        lock (_lock)
            return _waits.GetValueOrDefault(leader) is { IsCompleted: false };
    }

    /// <summary>Returns the running wait for a leader, or starts one. A wait outlives its receive, and serves the next ones.</summary>
    public Task WaitFor(NodeId leader, Func<Task> start)
    {
        lock (_lock)
            return _waits.GetValueOrDefault(leader) is { IsCompleted: false } running ? running : _waits[leader] = start();
    }
}

/// <summary>Which member of a group wants a message.</summary>
internal enum Interest
{
    None,
    Own,
    OtherMember,
}
