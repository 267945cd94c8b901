using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// The fetch sessions of all clients (KIP-227), at most <c>max.incremental.fetch.session.cache.slots</c>. A new session replaces the one
/// that was unused for longest, if that is at least <see cref="EvictAfter"/>. Otherwise its client fetches without a session. Thread-safe.
/// </summary>
public sealed class FetchSessionCache(int slots, TimeProvider time, Random random)
{
    /// <summary>Kafka's <c>min.incremental.fetch.session.eviction.ms</c>.</summary>
    public static readonly TimeSpan EvictAfter = TimeSpan.FromMinutes(2);

    /// <summary>Clients that die do not end their sessions, and these keep even deleted partitions in memory.</summary>
    private static readonly TimeSpan ExpireAfter = TimeSpan.FromHours(1);

    private const int FinalEpoch = -1;
    private const int InitialEpoch = 0;

    private readonly Lock _lock = new();
    private readonly SortedDictionary<int, FetchSession> _sessions = [];
    private long _targetCount;

    /// <summary>The partitions of all sessions together. Beyond that the largest session ends, and its client sends full fetches.</summary>
    public long TargetsMax { get; init; } = long.MaxValue;

    public int Count
    {
        get
        {
            lock (_lock)
                return _sessions.Count;
        }
    }

    /// <summary>
    /// Finds or creates the session of a request, and applies the request's changes. A null session without an error means a fetch without
    /// one. Call <see cref="Release"/> when the response is ready.
    /// </summary>
    public ErrorCode Begin(FetchRequest request, bool usesTopicIds, Connection connection, out FetchSession? session)
    {
        lock (_lock)
        {
            session = null;
            if (request.SessionEpoch is FinalEpoch or InitialEpoch)
            {
                if (_sessions.GetValueOrDefault(request.SessionId)?.Owner == connection.Caller.Principal)
                    TryRemove(request.SessionId);
                if (request.SessionEpoch == InitialEpoch)
                    session = TryAdd(connection.Caller.Principal, usesTopicIds);
            }
            else
            {
                if (!_sessions.TryGetValue(request.SessionId, out session) || session.Owner != connection.Caller.Principal)
                    return ErrorCode.FetchSessionIdNotFound;
                if (session.UsesTopicIds != usesTopicIds)
                    return ErrorCode.FetchSessionTopicIdError;
                if (session.NextEpoch != request.SessionEpoch || session.IsInUse)
                    return ErrorCode.InvalidFetchSessionEpoch;
                session.Advance();
            }

            session?.BeginFetch(request, connection);
            if (session is not null && session.Targets.Count != session.CountedTargets)
                Recount(session);
            // A session without partitions ends: otherwise its client would wait for nothing.
            if (session is { Targets.Count: 0 } && request.SessionEpoch > InitialEpoch)
            {
                _sessions.Remove(session.Id);
                session = null;
            }

            return ErrorCode.None;
        }
    }

    /// <summary>
    /// Ends the long poll of the previous fetch of the same session and connection, and completes when that fetch has ended. A replica adds
    /// partitions in this way. KIP-227 allows one fetch of a session at a time.
    /// </summary>
    public async ValueTask EndPreviousFetchAsync(FetchRequest request, Connection connection)
    {
        FetchSession? session;
        long fetch;
        lock (_lock)
        {
            if (
                !_sessions.TryGetValue(request.SessionId, out session)
                || session.UsedBy != connection
                || session.NextEpoch != request.SessionEpoch
            )
                return;
            fetch = session.Fetches;
            session.Targets.Interrupt();
        }

        await session.Released.WaitForAsync(fetch, Timeout.InfiniteTimeSpan);
    }

    public void Release(FetchSession session)
    {
        lock (_lock)
        {
            session.EndFetch();
            session.LastUsed = time.GetTimestamp();
        }
    }

    private void Recount(FetchSession session)
    {
        _targetCount += session.Targets.Count - session.CountedTargets;
        session.CountedTargets = session.Targets.Count;
        while (_targetCount > TargetsMax)
            TryRemove(_sessions.Values.MaxBy(known => known.CountedTargets)!.Id);
    }

    private bool TryRemove(int id)
    {
        if (!_sessions.Remove(id, out var session))
            return false;
        _targetCount -= session.CountedTargets;
        session.Close();
        return true;
    }

    private FetchSession? TryAdd(Principal owner, bool usesTopicIds)
    {
        foreach (var idle in _sessions.Values.Where(other => !other.IsInUse && time.GetElapsedTime(other.LastUsed) > ExpireAfter).ToList())
            TryRemove(idle.Id);
        if (_sessions.Count >= slots)
        {
            var hasEvicted = TryEvict();
            if (!hasEvicted)
                return null;
        }

        int id;
        do
        {
            id = random.Next(1, int.MaxValue);
        } while (_sessions.ContainsKey(id));
        return _sessions[id] = new FetchSession(id, owner, usesTopicIds, time) { LastUsed = time.GetTimestamp() };
    }

    private bool TryEvict()
    {
        var oldest = _sessions.Values.Where(session => !session.IsInUse).MinBy(session => session.LastUsed);
        return oldest is not null && time.GetElapsedTime(oldest.LastUsed) > EvictAfter && TryRemove(oldest.Id);
    }
}
