using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// The transient state of a <see cref="ModernGroup"/>: its timers and work in progress. It is discarded when the coordinator loses
/// leadership.
/// </summary>
internal sealed class GroupActivity
{
    private readonly Dictionary<(string MemberId, MemberTimeout Kind), HostTimer> _timers = [];
    private (long StandbyEpoch, HashSet<string> Members)? _seen;

    /// <summary>Whether the group was deleted or converted to another group type. Late background results must not recreate it.</summary>
    public bool HasEnded { get; private set; }

    /// <summary>Whether a target assignment is waiting for its interval, or is being computed outside the state machine loop.</summary>
    public bool IsAssignmentUnderWay { get; set; }

    /// <summary>The offset of the last image in which the topics of the group were checked.</summary>
    public long CheckedImageOffset { get; set; } = -1;

    /// <summary>
    /// Records a heartbeat, and returns whether it is the member's first since the standby role changed. The member may return from the
    /// other cluster with the same member epoch, but with that cluster's assignment and topic ids.
    /// </summary>
    public bool OnHeartbeatIn(long standbyEpoch, string memberId)
    {
        if (standbyEpoch == 0)
            return false;
        if (_seen?.StandbyEpoch != standbyEpoch)
            _seen = (standbyEpoch, new(StringComparer.Ordinal));
        return _seen.Value.Members.Add(memberId);
    }

    public HostTimer? Find(string memberId, MemberTimeout kind) => _timers.GetValueOrDefault((memberId, kind));

    public void Set(string memberId, MemberTimeout kind, HostTimer timer)
    {
        Cancel(memberId, kind);
        _timers.Add((memberId, kind), timer);
    }

    public void Cancel(string memberId, MemberTimeout kind)
    {
        if (_timers.Remove((memberId, kind), out var timer))
            timer.Cancel();
    }

    public void CancelAll(string memberId)
    {
        _seen?.Members.Remove(memberId);
        foreach (var kind in Enum.GetValues<MemberTimeout>())
            Cancel(memberId, kind);
    }

    public void End()
    {
        HasEnded = true;
        foreach (var timer in _timers.Values)
            timer.Cancel();
    }
}

/// <summary>The timeouts after which a member is fenced.</summary>
internal enum MemberTimeout
{
    Session,
    Revocation,

    /// <summary>A classic member was asked to join again.</summary>
    Join,

    /// <summary>A classic member has joined and must ask for its assignment.</summary>
    Sync,
}
