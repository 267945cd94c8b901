using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Node.Replication;

/// <summary>
/// The follower's side of an incremental fetch session (KIP-227). It tracks the state sent to the leader, so requests contain only changes.
/// A failed or rejected request is followed by a full fetch. Belongs to its fetcher.
/// </summary>
public sealed class FetcherSession
{
    private const int FullEpoch = 0;

    private readonly Dictionary<TopicIdPartition, FetchRequest.FetchPartition> _wanted = [];
    private readonly HashSet<TopicIdPartition> _changed = [];
    private readonly List<TopicIdPartition> _sent = [];
    private readonly SortedSet<TopicIdPartition> _forgotten = [];
    private int _id;
    private int _epoch = FullEpoch;
    private bool _isDenied;

    public int Count => _wanted.Count;

    /// <summary>Whether the next request is a full fetch, which lists every partition.</summary>
    public bool IsFull => _epoch == FullEpoch;

    /// <summary>
    /// Whether the next request creates a session. It must not wait for records, because partitions can be added only to an existing
    /// session.
    /// </summary>
    public bool IsStarting => IsFull && !_isDenied;

    /// <summary>Whether there are changes that have not been sent to the leader.</summary>
    public bool HasChanges => _changed.Count > 0 || _forgotten.Count > 0;

    public bool Contains(TopicIdPartition key) => _wanted.ContainsKey(key);

    public void Set(TopicIdPartition key, FetchRequest.FetchPartition position)
    {
        _wanted[key] = position;
        _changed.Add(key);
        _forgotten.Remove(key);
    }

    public void Forget(TopicIdPartition key)
    {
        if (!_wanted.Remove(key))
            return;
        _changed.Remove(key);
        _forgotten.Add(key);
    }

    /// <summary>Writes the session id and epoch, and the partitions that changed since the last request.</summary>
    public void Write(FetchRequest request)
    {
        (request.SessionId, request.SessionEpoch) = (_id, _epoch);
        WriteWanted(request.Topics);
        if (!IsFull && _forgotten.Count > 0)
        {
            foreach (var topic in _forgotten.GroupBy(key => key.TopicId))
                request.ForgottenTopicsData.Add(new() { TopicId = topic.Key, Partitions = [.. topic.Select(key => key.Partition)] });
        }

        if (!IsFull)
            _epoch = _epoch == int.MaxValue ? 1 : _epoch + 1;
        _changed.Clear();
        _forgotten.Clear();
    }

    private void WriteWanted(List<FetchRequest.FetchTopic> topics)
    {
        _sent.Clear();
        _sent.AddRange(IsFull ? _wanted.Keys : _changed);
        _sent.Sort();
        foreach (var key in _sent)
        {
            if (topics.Count == 0 || topics[^1].TopicId != key.TopicId)
                topics.Add(new() { TopicId = key.TopicId });
            topics[^1].Partitions.Add(_wanted[key]);
        }
    }

    /// <summary>
    /// Stores the session id from a full fetch response. If the leader declines to create a session, every request is a full fetch.
    /// </summary>
    public void OnStarted(int sessionId) => (_id, _epoch, _isDenied) = (sessionId, sessionId == 0 ? FullEpoch : 1, sessionId == 0);

    /// <summary>Resets the session after the leader rejected its id or epoch, so that the next request creates a new session.</summary>
    public void OnRejected(ErrorCode error)
    {
        if (error == ErrorCode.FetchSessionIdNotFound)
            _id = 0;
        _epoch = FullEpoch;
    }

    /// <summary>Forces a full fetch after a lost response, because the leader may or may not have processed the request.</summary>
    public void OnLost() => _epoch = FullEpoch;
}
