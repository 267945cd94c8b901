using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Records;

/// <summary>
/// Caches up to <c>max.incremental.fetch.session.cache.slots</c> fetch sessions (KIP-227). When full, evicts the least recently used
/// session if it has been idle for <see cref="EvictAfter"/>. Otherwise the new client fetches without a session. Thread-safe; only
/// creating, closing or resizing a session takes the lock.
/// </summary>
public sealed class FetchSessionCache(int slots, TimeProvider time, Random random)
{
    /// <summary>The idle time after which a session may be evicted; Kafka's <c>min.incremental.fetch.session.eviction.ms</c>.</summary>
    public static readonly TimeSpan EvictAfter = TimeSpan.FromMinutes(2);

    /// <summary>
    /// The idle time after which a session expires. Crashed clients leave their sessions open, which retain even deleted partitions in
    /// memory.
    /// </summary>
    private static readonly TimeSpan ExpireAfter = TimeSpan.FromHours(1);

    private const int FinalEpoch = -1;
    private const int InitialEpoch = 0;

    private readonly Lock _lock = new();
    private volatile ImmutableSortedDictionary<int, FetchSession> _sessions = ImmutableSortedDictionary<int, FetchSession>.Empty;
    private long _targetCount;

    /// <summary>
    /// The maximum number of partitions across all sessions. Above it, the largest session is evicted, and its client sends full fetches.
    /// </summary>
    public long TargetsMax { get; init; } = long.MaxValue;

    public int Count => _sessions.Count;

    /// <summary>
    /// Finds or creates the session of a request, and applies the request's changes. A null session without an error means a sessionless
    /// fetch. Call <see cref="FetchSession.EndFetch"/> when the response is ready.
    /// </summary>
    public ErrorCode Begin(FetchRequest request, bool usesTopicIds, Connection connection, out FetchSession? session)
    {
        session = _sessions.GetValueOrDefault(request.SessionId) is { } found && found.Owner == connection.Origin.Principal ? found : null;
        if (request.SessionEpoch is FinalEpoch or InitialEpoch)
        {
            if (session is not null)
                Remove(session);
            session = request.SessionEpoch == InitialEpoch ? TryBegin(request, usesTopicIds, connection) : null;
            return ErrorCode.None;
        }

        var error = session?.BeginFetch(request, usesTopicIds, connection) ?? ErrorCode.FetchSessionIdNotFound;
        if (session is null || error != ErrorCode.None)
            return error;
        if (session.Targets.Count != session.CountedTargets)
            Recount(session);
        // A session without partitions ends: otherwise its client would wait for nothing.
        if (session.Targets.Count == 0)
        {
            Remove(session);
            session = null;
        }

        return ErrorCode.None;
    }

    /// <inheritdoc cref="FetchSession.EndPreviousFetchAsync"/>
    public ValueTask EndPreviousFetchAsync(FetchRequest request, Connection connection) =>
        _sessions.GetValueOrDefault(request.SessionId)?.EndPreviousFetchAsync(request, connection) ?? default;

    private FetchSession? TryBegin(FetchRequest request, bool usesTopicIds, Connection connection)
    {
        lock (_lock)
        {
            if (TryAdd(connection.Origin.Principal, usesTopicIds) is not { } session)
                return null;
            var error = session.BeginFetch(request, usesTopicIds, connection);
            Invariant.Check(error == ErrorCode.None);
            Recount(session);
            return session;
        }
    }

    private void Recount(FetchSession session)
    {
        lock (_lock)
        {
            if (_sessions.GetValueOrDefault(session.Id) != session)
                return;
            _targetCount += session.Targets.Count - session.CountedTargets;
            session.CountedTargets = session.Targets.Count;
            while (_targetCount > TargetsMax)
                Remove(_sessions.Values.MaxBy(known => known.CountedTargets)!);
        }
    }

    private void Remove(FetchSession session)
    {
        lock (_lock)
        {
            if (_sessions.GetValueOrDefault(session.Id) != session)
                return;
            _sessions = _sessions.Remove(session.Id);
            _targetCount -= session.CountedTargets;
            session.Close();
        }
    }

    private FetchSession? TryAdd(Principal owner, bool usesTopicIds)
    {
        foreach (var idle in _sessions.Values.Where(other => !other.IsInUse && time.GetElapsedTime(other.LastUsed) > ExpireAfter))
            Remove(idle);
        if (_sessions.Count >= slots)
        {
            var oldest = _sessions.Values.Where(other => !other.IsInUse).MinBy(other => other.LastUsed);
            if (oldest is null || time.GetElapsedTime(oldest.LastUsed) <= EvictAfter)
                return null;
            Remove(oldest);
        }

        int id;
        do
        {
            id = random.Next(1, int.MaxValue);
        } while (_sessions.ContainsKey(id));
        var session = new FetchSession(id, owner, usesTopicIds, time);
        _sessions = _sessions.Add(id, session);
        return session;
    }
}
