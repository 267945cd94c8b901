using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Node.Records;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// An incremental fetch session (KIP-227). It caches a client's partitions, so that requests contain only changes. A partition that
/// returned records moves to the end of the list, for fairness. Thread-safe, but used by one fetch at a time.
/// </summary>
public sealed class FetchSession(int id, Principal owner, bool usesTopicIds, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<FetchKey, FetchTarget> _byKey = [];

    /// <summary>The sequence number of the last completed fetch.</summary>
    private readonly OffsetMonitor _released = new(time);

    /// <summary>The connection of the fetch in progress; null without one.</summary>
    private volatile Connection? _usedBy;

    /// <summary>The expected epoch of the next request. Epochs start at 0, and wrap from <c>int.MaxValue</c> to 1.</summary>
    private int _nextEpoch;
    private long _fetches;
    private bool _isClosed;

    public int Id { get; } = id;

    /// <summary>
    /// The user who created the session. No other user may use or close the session, because responses reveal its topics.
    /// </summary>
    public Principal Owner { get; } = owner;

    /// <summary>The timestamp at which the session began, or its last fetch ended.</summary>
    public long LastUsed { get; private set; } = time.GetTimestamp();

    /// <summary>The number of this session's partitions included in the session cache's total.</summary>
    public int CountedTargets { get; set; }

    public bool IsInUse => _usedBy is not null;

    public FetchTargets Targets { get; } = new(time);

    public static FetchPosition PositionOf(FetchRequest.FetchPartition wanted) =>
        new(
            wanted.FetchOffset,
            wanted.PartitionMaxBytes,
            new(wanted.CurrentLeaderEpoch),
            new(wanted.LastFetchedEpoch),
            wanted.LogStartOffset
        )
        {
            DurableOffset = wanted.DurableOffset >= 0 ? wanted.DurableOffset : null,
            DurableStartOffset = wanted.DurableStartOffset >= 0 ? wanted.DurableStartOffset : null,
        };

    /// <summary>
    /// Starts a fetch, and applies the request's partition changes to the session. Unless this returns an error, the caller must call
    /// <see cref="EndFetch"/>.
    /// </summary>
    /// <param name="hasTopicIds">Whether the request names topics by id. That cannot change within a session.</param>
    public ErrorCode BeginFetch(FetchRequest request, bool hasTopicIds, Connection connection)
    {
        lock (_lock)
        {
            if (_isClosed)
                return ErrorCode.FetchSessionIdNotFound;
            if (hasTopicIds != usesTopicIds)
                return ErrorCode.FetchSessionTopicIdError;
            if (request.SessionEpoch != _nextEpoch || IsInUse)
                return ErrorCode.InvalidFetchSessionEpoch;
            _nextEpoch = _nextEpoch == int.MaxValue ? 1 : _nextEpoch + 1;
            _usedBy = connection;
            _fetches++;
            if (request.ForgottenTopicsData.Count > 0)
                Forget(request.ForgottenTopicsData);
            foreach (var topic in request.Topics)
            {
                foreach (var partition in topic.Partitions)
                    Set(new FetchKey(topic.TopicId, topic.Topic, partition.Partition), PositionOf(partition));
            }

            Targets.BeginFetch();
            return ErrorCode.None;
        }
    }

    /// <summary>
    /// Interrupts and awaits the session's current long poll, if this request follows it on the same connection. Followers add partitions
    /// this way, because KIP-227 allows only one fetch per session at a time.
    /// </summary>
    public async ValueTask EndPreviousFetchAsync(FetchRequest request, Connection connection)
    {
        long fetch;
        lock (_lock)
        {
            if (_usedBy != connection || _nextEpoch != request.SessionEpoch)
                return;
            fetch = _fetches;
            Targets.Interrupt();
        }

        await _released.WaitForAsync(fetch, Timeout.InfiniteTimeSpan);
    }

    public void EndFetch()
    {
        lock (_lock)
        {
            LastUsed = time.GetTimestamp();
            _usedBy = null;
            Targets.EndFetch();
            if (_isClosed)
                Targets.Dispose();
            _released.Advance(_fetches);
        }
    }

    /// <summary>Closes the session, and stops watching its partitions once no fetch is in progress.</summary>
    public void Close()
    {
        lock (_lock)
        {
            _isClosed = true;
            if (!IsInUse)
                Targets.Dispose();
        }
    }

    private void Set(FetchKey key, FetchPosition wanted)
    {
        if (_byKey.TryGetValue(key, out var known))
        {
            known.Wanted = wanted;
            Targets.MakeDue(known);
        }
        else
        {
            _byKey[key] = Targets.Add(key, wanted);
        }
    }

    private void Forget(List<FetchRequest.ForgottenTopic> topics)
    {
        HashSet<FetchTarget> forgotten = [];
        foreach (
            var key in topics.SelectMany(topic => topic.Partitions.Select(partition => new FetchKey(topic.TopicId, topic.Topic, partition)))
        )
        {
            if (_byKey.Remove(key, out var target))
                forgotten.Add(target);
        }

        Targets.Remove(forgotten);
    }
}
