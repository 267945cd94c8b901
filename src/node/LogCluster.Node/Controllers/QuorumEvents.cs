using LogCluster.Core;
using LogCluster.Node.Logging;
using LogCluster.Replication.Quorum;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Logs controller quorum events as this node sees them: its own election and resignation, periods without an active controller, and
/// unresponsive controllers. One loop runs until the node stops.
/// </summary>
/// <param name="isSilent">True for a node whose last request got no response.</param>
internal sealed partial class QuorumEvents(
    RaftDriver raft,
    Func<NodeId, bool> isSilent,
    RaftOptions timers,
    TimeProvider time,
    ILogger logger
)
{
    /// <summary>How long the quorum may lack a leader before a warning is logged. A normal election takes less time.</summary>
    private readonly TimeSpan _electionMax = TimeSpan.FromMilliseconds(timers.FetchTimeoutMs + (2 * timers.ElectionTimeoutMs));
    private readonly TimeSpan _interval = TimeSpan.FromMilliseconds(timers.FetchTimeoutMs);

    /// <summary>The check interval while the quorum has no leader. It is short, so that a new controller is detected promptly.</summary>
    private readonly TimeSpan _silentInterval = TimeSpan.FromMilliseconds(timers.FetchTimeoutMs / 10.0);
    private long _lookedAt = time.GetTimestamp();
    private LeaderEpoch? _led;
    private NodeId _followed = NodeId.None;
    private long? _lostAt;

    /// <summary>The unresponsive controllers named in the last warning; null if no warning is outstanding.</summary>
    private string? _reported;

    /// <summary>Whether the node is shutting down, which explains its resignation.</summary>
    public bool IsStopping { get; set; }

    public async Task RunAsync()
    {
        while (!raft.IsStopped)
        {
            var changes = raft.LeadershipChanges.Version;
            Compare(raft.View());
            await raft.LeadershipChanges.WaitAsync(changes, _lostAt is null ? _interval : _silentInterval);
        }
    }

    private void Compare(QuorumView view)
    {
        var leads = raft.IsLeader;
        if (_led is { } former && !(leads && view.Epoch == former))
        {
            LogControllerResigned(raft.Self.Id, former, ReasonOfResignation(view));
            _led = null;
        }

        if (leads && _led is null)
        {
            LogControllerElected(raft.Self.Id, view.Epoch);
            _led = view.Epoch;
        }

        if (view.HasLeaderContact)
            OnContact(view);
        else if (!IsStopping)
            OnSilence(view);
    }

    private string ReasonOfResignation(QuorumView view) =>
        IsStopping ? "this node is stopping"
        : view.Leader != NodeId.None && view.Leader != raft.Self.Id ? $"controller {view.Leader} was elected in epoch {view.Epoch}"
        : view.Voters.Find(raft.Self.Id) is null ? "it was removed from the voters"
        : "a majority of the controllers no longer fetches from it";

    private void OnContact(QuorumView view)
    {
        if (_reported is not null)
            LogControllerFound(view.Leader, view.Epoch, new Duration(time.GetElapsedTime(_lostAt!.Value)));
        else if (view.Leader != _followed && view.Leader != raft.Self.Id)
            LogControllerFollowed(view.Leader, view.Epoch);
        (_lostAt, _reported, _followed, _lookedAt) = (null, null, view.Leader, time.GetTimestamp());
    }

    private void OnSilence(QuorumView view)
    {
        // After a pause of this process the length of the silence is unknown.
        if (_reported is null && time.GetElapsedTime(_lookedAt) > _interval)
            _lostAt = null;
        _lookedAt = time.GetTimestamp();
        _lostAt ??= _lookedAt;
        if (time.GetElapsedTime(_lostAt.Value) is var elapsed && elapsed < _electionMax)
            return;
        var silent = view.Voters.Keys.Select(voter => voter.Id).Where(id => id != raft.Self.Id && isSilent(id)).ToList();
        var missing = string.Join(", ", silent);
        if (missing == _reported)
            return;
        _reported = missing;
        if (view.Voters.Count - silent.Count < view.Voters.MajorityCount)
            LogNoControllerMajority(missing, view.Voters.MajorityCount, view.Voters.Count, new Duration(elapsed));
        else
            LogNoActiveController(
                new Duration(elapsed),
                missing.Length == 0 ? "all controllers respond" : $"unresponsive controllers: {missing}"
            );
    }

    [LoggerMessage(
        EventId = EventIds.ControllerElected,
        Level = LogLevel.Information,
        Message = "Controller {Controller} was elected and is the active controller in epoch {Epoch}"
    )]
    private partial void LogControllerElected(NodeId controller, LeaderEpoch epoch);

    [LoggerMessage(
        EventId = EventIds.ControllerResigned,
        Level = LogLevel.Warning,
        Message = "Controller {Controller} resigned, active since epoch {Epoch}: {Reason}"
    )]
    private partial void LogControllerResigned(NodeId controller, LeaderEpoch epoch, string reason);

    [LoggerMessage(
        EventId = EventIds.ControllerFollowed,
        Level = LogLevel.Information,
        Message = "Controller {Controller} is the active controller in epoch {Epoch}; this node follows it"
    )]
    private partial void LogControllerFollowed(NodeId controller, LeaderEpoch epoch);

    [LoggerMessage(
        EventId = EventIds.NoControllerMajority,
        Level = LogLevel.Error,
        Message = "No majority of controllers for {Duration}: {Missing} do not respond, and {Count} of {Voters} are needed. "
            + "Until then no leader can be elected"
    )]
    private partial void LogNoControllerMajority(string missing, int count, int voters, Duration duration);

    [LoggerMessage(
        EventId = EventIds.NoActiveController,
        Level = LogLevel.Warning,
        Message = "There has been no active controller for {Duration}; {Reason}"
    )]
    private partial void LogNoActiveController(Duration duration, string reason);

    [LoggerMessage(
        EventId = EventIds.ControllerFound,
        Level = LogLevel.Information,
        Message = "Controller {Controller} is active in epoch {Epoch}, after {Duration} without one"
    )]
    private partial void LogControllerFound(NodeId controller, LeaderEpoch epoch, Duration duration);
}
