using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Groups;

/// <summary>
/// The commits that await a report, merged for each connection and queue. Those of different connections stay separate, because the
/// coordinator may reject one of them. Its group's lock protects it.
/// </summary>
internal sealed class PendingCommits
{
    private readonly Dictionary<(RemotingClient, TopicPartition), Entry> _entries = [];
    private long _sequence;

    public int Count => _entries.Count;

    /// <summary>Queues a commit. Returns its result, which is REQUEST_TIMED_OUT until the coordinator has responded.</summary>
    public MemberList.CommitResult Add(RemotingClient client, RocketMqGroup.Position position, long seenTimestampMs, long monotonicMs)
    {
        var key = (client, new TopicPartition(position.Topic, position.Partition));
        var result = _entries.GetValueOrDefault(key)?.Result ?? new() { ErrorCode = ErrorCode.RequestTimedOut };
        var commit = new MemberReport.Commit
        {
            ClientId = client.Id ?? "",
            Position = position,
            SeenTimestampMs = seenTimestampMs,
        };
        _entries[key] = new(key, commit, monotonicMs, _sequence++, result);
        return result;
    }

    /// <summary>Returns the commits in arrival order. Drops old ones, whose clients have since committed through another node.</summary>
    public List<Entry> ToReport(long monotonicMs)
    {
        foreach (var old in _entries.Values.Where(entry => monotonicMs - entry.AtMs > RocketMqContext.OneWayRetryMs).ToList())
            _entries.Remove(old.Key);
        return [.. _entries.Values.OrderBy(entry => entry.Sequence)];
    }

    /// <summary>Records the results of a report, and removes the commits that have not been replaced since.</summary>
    public void Complete(List<Entry> sent, MemberList response)
    {
        foreach (var (index, entry) in sent.Index())
        {
            entry.Result.ErrorCode = response.ErrorCode == ErrorCode.None ? response.CommitResults[index].ErrorCode : response.ErrorCode;
            if (_entries[entry.Key].Sequence == entry.Sequence)
                _entries.Remove(entry.Key);
        }
    }

    public void Clear() => _entries.Clear();

    internal sealed record Entry(
        (RemotingClient, TopicPartition) Key,
        MemberReport.Commit Commit,
        long AtMs,
        long Sequence,
        MemberList.CommitResult Result
    );
}
