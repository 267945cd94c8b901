using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.StateMachines;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Tracks broker sessions on the active controller. They are not persisted: a newly active controller gives each unfenced broker a new
/// session and probes it immediately (ControllerTakeover). Only controller commands use this class.
/// </summary>
internal sealed class BrokerSessions
{
    /// <summary>The timer delay that schedules work for the state machine's next turn.</summary>
    private const long NextTurnMs = 1;

    /// <summary>The timer lateness above which an expiry is attributed to a controller pause rather than to missing heartbeats.</summary>
    private const long LatenessMaxMs = 1_000;

    /// <summary>
    /// The maximum lateness at which a timer counts as on time. Beyond it, a controller pause may explain other brokers' missing
    /// heartbeats.
    /// </summary>
    private const long PunctualityMs = 100;

    private readonly SortedDictionary<NodeId, BrokerSession> _sessions = [];
    private Func<BrokerSession, Decision<NoReply>>? _onExpired;
    private HostTimers? _timers;
    private long _timeoutMs;

    /// <summary>Brokers that the controller is fencing.</summary>
    public ImmutableSortedSet<NodeId> BeingFenced =>
        [.. _sessions.Values.Where(session => session.IsBeingFenced).Select(session => session.Broker)];

    /// <summary>
    /// Brokers whose sessions are only assumed: this controller has not heard from them yet, or not since their connection broke.
    /// </summary>
    public ImmutableSortedSet<NodeId> Unheard => [.. _sessions.Values.Where(session => !session.IsHeard).Select(session => session.Broker)];

    /// <summary>When the controller last heard from each broker that it is fencing.</summary>
    public ImmutableSortedDictionary<NodeId, long> LastContacts =>
        _sessions
            .Values.Where(session => session.IsBeingFenced)
            .ToImmutableSortedDictionary(session => session.Broker, session => session.LastContactMs);

    /// <summary>
    /// Sessions of brokers that are probably dead: they are disconnected, or have been silent for most of the session timeout. Brokers that
    /// lose power at once fall silent within one heartbeat interval.
    /// </summary>
    public IEnumerable<BrokerSession> ProbablyDead =>
        _sessions.Values.Where(session =>
            session.IsBeingFenced || session.Grace is { IsArmed: true } || session.LastContactMs + (_timeoutMs * 3 / 4) <= Timers.ElapsedMs
        );

    private HostTimers Timers
    {
        get
        {
            Invariant.Check(_timers is not null);
            return _timers;
        }
    }

    /// <summary>
    /// Assumes a session for each given broker when this controller becomes active. <paramref name="onExpired"/> handles each session
    /// expiry.
    /// </summary>
    public void Start(HostTimers timers, long timeoutMs, IEnumerable<BrokerImage> assumed, Func<BrokerSession, Decision<NoReply>> onExpired)
    {
        _sessions.Clear();
        (_timers, _timeoutMs, _onExpired) = (timers, timeoutMs, onExpired);
        foreach (var broker in assumed)
            Open(broker.Id, broker.Epoch, isHeard: false);
    }

    public void Reset() => _sessions.Clear();

    public BrokerSession? Find(NodeId broker) => _sessions.GetValueOrDefault(broker);

    /// <summary>Starts a session for a broker registration, replacing the session of any earlier registration.</summary>
    public BrokerSession Open(NodeId broker, long epoch, bool isHeard)
    {
        Close(broker);
        var session = new BrokerSession(broker, epoch)
        {
            IsHeard = isHeard,
            LastContactMs = Timers.ElapsedMs,
            LastHeartbeatMs = Timers.ElapsedMs,
        };
        _sessions[broker] = session;
        ArmExpiry(session);
        return session;
    }

    public void Close(NodeId broker)
    {
        if (!_sessions.Remove(broker, out var session))
            return;
        session.Expiry?.Cancel();
        session.Grace?.Cancel();
    }

    /// <summary>Renews the session of a registration, or starts one.</summary>
    public BrokerSession OnHeartbeat(BrokerImage broker, long metadataOffset)
    {
        var session = Find(broker.Id) is { } found && found.Epoch == broker.Epoch ? found : Open(broker.Id, broker.Epoch, isHeard: true);
        (session.IsHeard, session.WasExtended, session.LastContactMs) = (true, false, Timers.ElapsedMs);
        session.MetadataOffset = metadataOffset;
        session.LastHeartbeatMs = Timers.ElapsedMs;
        session.Grace?.Cancel();
        session.Grace = null;
        if (!session.IsBeingFenced)
            ArmExpiry(session);
        return session;
    }

    /// <summary>Gives a disconnected broker <paramref name="graceMs"/> to reconnect.</summary>
    public void OnDisconnected(BrokerSession session, long graceMs)
    {
        if (session.Grace is { IsArmed: true } || session.IsBeingFenced)
            return;
        // Its next heartbeat shows that it is alive.
        (session.IsHeard, session.HasClearedLastKnownLeaders) = (false, false);
        var dueMs = Timers.ElapsedMs + graceMs;
        session.Grace = Timers.Schedule(graceMs, () => OnDue(session, dueMs));
    }

    /// <summary>
    /// Returns whether a broker is connected and sent a heartbeat within the session timeout, which blocks other incarnations from
    /// registering. A broker that has never contacted this controller does not count: a restart is far likelier than a duplicate node id.
    /// </summary>
    public bool IsLive(NodeId broker) =>
        Find(broker) is { IsHeard: true, IsBeingFenced: false, Grace: null } session
        && session.LastContactMs + _timeoutMs >= Timers.ElapsedMs;

    /// <summary>Returns the time since the last heartbeat of a broker that <see cref="IsLive"/>, and the session timeout.</summary>
    public (long HeartbeatAgeMs, long TimeoutMs) Describe(NodeId broker) =>
        (Timers.ElapsedMs - _sessions[broker].LastHeartbeatMs, _timeoutMs);

    /// <summary>Returns the lowest metadata offset applied by these brokers; <c>long.MaxValue</c> if the list is empty.</summary>
    public long LowestMetadataOffset(IEnumerable<NodeId> brokers) =>
        brokers.Select(broker => Find(broker)?.MetadataOffset ?? BrokerSession.NoOffset).DefaultIfEmpty(long.MaxValue).Min();

    /// <summary>Schedules the remaining work of fencing a broker for a later turn.</summary>
    public void ContinueLater(BrokerSession session)
    {
        session.Expiry?.Cancel();
        session.Expiry = Timers.Schedule(NextTurnMs, () => Decide(session));
    }

    private void ArmExpiry(BrokerSession session)
    {
        if (session.Expiry is { } armed)
        {
            var isPostponed = armed.TryPostpone(_timeoutMs);
            if (isPostponed)
                return;
        }

        session.Expiry?.Cancel();
        // The timer may be postponed, so it computes its deadline when it runs.
        session.Expiry = Timers.Schedule(_timeoutMs, () => OnDue(session, session.LastContactMs + _timeoutMs));
    }

    private Decision<NoReply> OnDue(BrokerSession session, long dueMs)
    {
        session.ExpiredOnTime = Timers.ElapsedMs - dueMs <= PunctualityMs;
        if (Timers.ElapsedMs - dueMs <= LatenessMaxMs || session.WasExtended)
            return Decide(session);
        session.WasExtended = true;
        session.LastContactMs = Timers.ElapsedMs;
        session.Grace = null;
        ArmExpiry(session);
        return default(NoReply);
    }

    private Decision<NoReply> Decide(BrokerSession session)
    {
        Invariant.Check(_onExpired is not null);
        session.Grace?.Cancel();
        return Find(session.Broker) == session ? _onExpired(session) : default(NoReply);
    }
}

/// <summary>The active controller's in-memory session state for one broker registration. It is not persisted.</summary>
internal sealed class BrokerSession(NodeId broker, long epoch)
{
    public const long NoOffset = -1;

    public NodeId Broker { get; } = broker;

    /// <summary>The epoch of the registration.</summary>
    public long Epoch { get; } = epoch;

    /// <summary>
    /// True once a heartbeat has confirmed the session. False while the session is only assumed, because this controller has just become
    /// leader or the broker has disconnected.
    /// </summary>
    public bool IsHeard { get; set; }

    /// <summary>
    /// Whether <see cref="PartitionSweep.ClearLastKnownLeaders"/> has completed for this broker's partitions since it last connected.
    /// </summary>
    public bool HasClearedLastKnownLeaders { get; set; }

    /// <summary>True while the controller fences the broker, which may take several decisions.</summary>
    public bool IsBeingFenced { get; set; }

    /// <summary>Why the controller last fenced the broker.</summary>
    public FencingReason FencedFor { get; set; }

    /// <summary>
    /// Begins to fence the broker. From now on the broker takes over no leadership, and every decision about one of its partitions removes
    /// it from the ISR.
    /// </summary>
    public void BeginFencing(FencingReason reason)
    {
        if (!IsBeingFenced)
            FencedFor = reason;
        (IsBeingFenced, ShutdownOffset) = (true, NoOffset);
    }

    /// <summary>The time of the last heartbeat or session extension, on the <see cref="HostTimers.ElapsedMs"/> clock.</summary>
    public long LastContactMs { get; set; }

    /// <summary>
    /// The time of the last heartbeat. Unlike <c>LastContactMs</c>, it does not advance when a paused controller extends the session.
    /// </summary>
    public long LastHeartbeatMs { get; set; }

    /// <summary>The last offset of the metadata log that the broker has applied.</summary>
    public long MetadataOffset { get; set; } = NoOffset;

    /// <summary>
    /// The offset of the last record of the broker's controlled shutdown. The broker may stop once the other brokers have applied it.
    /// </summary>
    public long ShutdownOffset { get; set; } = NoOffset;

    public bool IsShuttingDown => ShutdownOffset != NoOffset;

    /// <summary>The timer that expires the session if the broker stops sending heartbeats.</summary>
    public HostTimer? Expiry { get; set; }

    /// <summary>The reconnect grace timer. It runs from a disconnection until the broker's next heartbeat.</summary>
    public HostTimer? Grace { get; set; }

    /// <summary>True when the timer that ended the session ran on time, so the controller was not paused just before.</summary>
    public bool ExpiredOnTime { get; set; }

    /// <summary>
    /// True when the session was extended because the controller itself was paused. That happens once between two heartbeats.
    /// </summary>
    public bool WasExtended { get; set; }
}

/// <summary>Why the controller fences a broker.</summary>
public enum FencingReason
{
    /// <summary>The broker has been fenced since its registration, or this controller does not know the reason.</summary>
    Unknown,

    /// <summary>No heartbeat came within <c>broker.session.timeout.ms</c>.</summary>
    Silent,

    /// <summary>The heartbeat connection broke, and the broker did not reconnect.</summary>
    Disconnected,

    /// <summary>The broker is shutting down, and its leaderships have moved.</summary>
    Stopping,

    /// <summary>The broker requested to be fenced.</summary>
    Requested,

    /// <summary>All its log directories are offline.</summary>
    WithoutDirectories,
}
