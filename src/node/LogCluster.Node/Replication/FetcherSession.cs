using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Node.Replication;

/// <summary>
/// The fetcher's side of an incremental fetch session (KIP-227). It remembers what the leader knows, so a request has only what changed. A
/// request that failed or was rejected makes the next one complete. Belongs to its fetcher.
/// </summary>
internal sealed class FetcherSession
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

    /// <summary>The next request names every partition.</summary>
    public bool IsFull => _epoch == FullEpoch;

    /// <summary>
    /// The next request starts a session. It must not wait for records, because partitions can be added only to a session that exists.
    /// </summary>
    public bool IsStarting => IsFull && !_isDenied;

    /// <summary>There are changes that the leader does not know.</summary>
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
    /// Takes the session id from the response to a complete request. A leader may decline to keep a session; then every request is
    /// complete.
    /// </summary>
    public void OnStarted(int sessionId) => (_id, _epoch, _isDenied) = (sessionId, sessionId == 0 ? FullEpoch : 1, sessionId == 0);

    /// <summary>The leader does not know the session, or not in this state: the next request starts another one.</summary>
    public void OnRejected(ErrorCode error)
    {
        if (error == ErrorCode.FetchSessionIdNotFound)
            _id = 0;
        _epoch = FullEpoch;
    }

    /// <summary>The leader may or may not have seen the last request.</summary>
    public void OnLost() => _epoch = FullEpoch;
}
