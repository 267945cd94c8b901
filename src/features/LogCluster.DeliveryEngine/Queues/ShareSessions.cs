using System.Collections.Concurrent;
using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Networking;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Records;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Manages share sessions (KIP-932), through which members acquire and acknowledge records, whatever their protocol. Each request is a
/// <see cref="ShareRound"/>. A session is identified by group, member and principal, so any connection may use it. It ends with its final
/// request, or with the connection that opened it. Thread-safe.
/// </summary>
public sealed class ShareSessions(RecordContext node, SharePartitionTable queues, MetadataCache metadata, LiveConfig config)
{
    public const int OpenEpoch = 0;
    public const int CloseEpoch = -1;

    /// <summary>
    /// The silence after which a gateway counts as unresponsive. A gateway that waits for its client sends two heartbeats in this time.
    /// </summary>
    public static readonly TimeSpan GatewaySilenceMax = TimeSpan.FromSeconds(1);

    private readonly int _sessionsMax = config.Current.GroupShareMaxShareSessions;

    /// <summary>Held while a session opens or ends.</summary>
    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<(string GroupId, string MemberId), ShareSession> _sessions = new();
    private readonly HashSet<Connection> _watched = [];

    /// <summary>
    /// Authorizes the client as a group member. Returns the denial, or null if allowed. <see cref="Begin"/> performs the same check.
    /// </summary>
    public Fault? CheckAccess(in Client client, string? groupId) => node.Authorizer.AccessOf(client).CheckGroupMember(groupId ?? "");

    /// <summary>
    /// Begins a request in an existing share session, or opens a new session. Errors: GROUP_AUTHORIZATION_FAILED, INVALID_REQUEST,
    /// SHARE_SESSION_LIMIT_REACHED, SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH.
    /// </summary>
    /// <param name="epoch">Null uses an existing session without checking or advancing its epoch.</param>
    public (ErrorCode Error, ShareRound? Round) Begin(in Client client, string? groupId, string? memberId, int? epoch)
    {
        if (CheckAccess(client, groupId) is { } denial)
            return (denial.Code, null);
        var (error, session) = Advance(groupId, memberId, epoch, client);
        return (error, session is null ? null : new ShareRound(node, this, metadata, client, session));
    }

    /// <summary>Returns the queue of the session's group on a partition; null if this node does not lead it.</summary>
    internal SharePartition? Open(ShareSession session, TopicIdPartition id) => queues.Open(new(session.GroupId, id));

    internal QueueSettings SettingsOf(ShareSession session) => QueueSettings.Of(session.GroupId, config.Current, metadata.Current);

    private (ErrorCode Error, ShareSession? Session) Advance(string? groupId, string? memberId, int? epoch, in Client client)
    {
        if (string.IsNullOrEmpty(groupId) || string.IsNullOrEmpty(memberId))
            return (ErrorCode.InvalidRequest, null);
        var session = epoch == OpenEpoch ? TryOpen(groupId, memberId, client) : _sessions.GetValueOrDefault((groupId, memberId));
        if (session is null || session.Principal != client.Caller.Principal)
            return (epoch == OpenEpoch ? ErrorCode.ShareSessionLimitReached : ErrorCode.ShareSessionNotFound, null);
        if (epoch is null or OpenEpoch or CloseEpoch)
            return (ErrorCode.None, session);
        return session.TryAdvance(epoch.Value) ? (ErrorCode.None, session) : (ErrorCode.InvalidShareSessionEpoch, null);
    }

    /// <summary>Opens a session, replacing the member's previous session. Returns null if the broker has too many sessions.</summary>
    private ShareSession? TryOpen(string groupId, string memberId, in Client client)
    {
        var connection = client.Connection;
        lock (_lock)
        {
            if (_sessions.TryGetValue((groupId, memberId), out var former))
                former.IsEnded = true;
            else if (_sessions.Count >= _sessionsMax)
                return null;
            var session = _sessions[(groupId, memberId)] = new ShareSession(groupId, memberId, client.Caller.Principal, connection);
            if (_watched.Add(connection))
                WatchAsync(connection).OnFailure(failure => queues.Report("of a share session", failure));
            return session;
        }
    }

    /// <summary>Closes a session, and releases the member's records.</summary>
    /// <param name="mayStillWork">
    /// Whether the member only lost its connection. With key ordering, its locks then remain until they expire.
    /// </param>
    internal void End(ShareSession session, bool mayStillWork)
    {
        lock (_lock)
        {
            if (session.IsEnded)
                return;
            session.IsEnded = true;
            _sessions.TryRemove((session.GroupId, session.MemberId), out _);
        }
        if (session.Connection.IsDismissed)
            Excuse(session);
        foreach (var queue in queues.Of(session.GroupId).Where(queue => !mayStillWork || !queue.Group.Settings.Scan.OrdersByKey))
            queue.ReleaseAll(session.MemberId);
    }

    /// <inheritdoc cref="SharePartition.Excuse"/>
    internal void Excuse(ShareSession session) => queues.Of(session.GroupId).ForEach(queue => queue.Excuse(session.MemberId));

    private async Task WatchAsync(Connection connection)
    {
        await Task.Yield();
        var step = GatewaySilenceMax / 4;
        using (connection.Forwarded is { IsSplit: true } ? node.Time.CreateTimer(_ => ExcuseIfSilent(connection), null, step, step) : null)
            await connection.Closed;
        List<ShareSession> orphans;
        lock (_lock)
        {
            _watched.Remove(connection);
            orphans = SessionsOf(connection);
        }
        orphans.ForEach(session => End(session, mayStillWork: true));
    }

    /// <summary>
    /// Exempts the locks of a silent gateway's sessions from the delivery count. A hung or disconnected gateway delays its client's
    /// acknowledgements.
    /// </summary>
    private void ExcuseIfSilent(Connection ofGateway)
    {
        try
        {
            if (ofGateway.Idle > GatewaySilenceMax)
                SessionsOf(ofGateway).ForEach(Excuse);
        }
        catch (Exception e)
        {
            queues.Report("of a share session", e);
        }
    }

    /// <summary>Returns a connection's sessions, sorted because hash order differs between runs.</summary>
    private List<ShareSession> SessionsOf(Connection connection) =>
        [
            .. _sessions
                .Values.Where(session => session.Connection == connection)
                .OrderBy(session => $"{session.GroupId} {session.MemberId}", StringComparer.Ordinal),
        ];
}

/// <summary>The partitions that a member reads from this broker. Requests on different connections may use it concurrently.</summary>
/// <param name="Connection">The connection that opened the session.</param>
internal sealed record ShareSession(string GroupId, string MemberId, Principal Principal, Connection Connection)
{
    private ImmutableSortedSet<TopicIdPartition> _partitions = [];
    private int _nextEpoch = 1;

    public ImmutableSortedSet<TopicIdPartition> Partitions => _partitions;

    /// <summary>
    /// The first partition that supplied records to the last non-empty fetch. The next fetch starts after this partition.
    /// </summary>
    public TopicIdPartition? LastServedFirst { get; set; }

    public bool IsEnded { get; set; }

    /// <summary>Consumes the epoch of a request. Returns false if the session expects another epoch.</summary>
    public bool TryAdvance(int epoch) => Interlocked.CompareExchange(ref _nextEpoch, epoch == int.MaxValue ? 1 : epoch + 1, epoch) == epoch;

    /// <summary>Adds a partition. Returns false if the session already contains it.</summary>
    public bool Add(TopicIdPartition id) => ImmutableInterlocked.Update(ref _partitions, static (all, added) => all.Add(added), id);

    public void Remove(IEnumerable<TopicIdPartition> ids) =>
        ImmutableInterlocked.Update(ref _partitions, static (all, removed) => all.Except(removed), ids);
}
