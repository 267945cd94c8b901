using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>Manages the membership of a <see cref="ModernGroup"/>: member identities, epochs, timeouts and fencing.</summary>
internal static class Membership
{
    extension<TMember, TTarget>(ModernGroup<TMember, TTarget> group)
        where TMember : ModernMember, new()
        where TTarget : class
    {
        /// <summary>
        /// Checks the ids of a heartbeat. Null if the member is known, and no other member has taken over its instance id.
        /// </summary>
        public Fault? CheckIdentity(string memberId, string? instanceId)
        {
            if (instanceId is null)
                return group.Find(memberId) is null ? Unknown(memberId, group.Id) : null;
            if (group.FindStatic(instanceId) is not { } owner)
                return new(ErrorCode.UnknownMemberId, $"Instance id {Excerpt.Of(instanceId!)} is unknown.");
            return owner.Id == memberId
                ? null
                : new(ErrorCode.FencedInstanceId, $"Member {Excerpt.Of(owner.Id)} has taken over instance id {Excerpt.Of(instanceId!)}.");
        }

        /// <summary>Validates a join. Returns the error, or null if the member may join. A repeated join is always accepted.</summary>
        /// <param name="mayEvict">The classic protocol cannot release an instance id, so there the newest client wins.</param>
        public Fault? CheckJoin(string memberId, string? instanceId, GroupDecisionBuilder decision, bool mayEvict = false)
        {
            var isKnown = group.Find(memberId) is not null;
            if (group.FindStatic(instanceId) is { } owner && owner.Id != memberId)
            {
                return !isKnown && (mayEvict || decision.Settings.MemberRules.HasReleasedInstance(owner.Epoch))
                    ? null
                    : new(
                        ErrorCode.UnreleasedInstanceId,
                        $"Member {Excerpt.Of(owner.Id)} still uses instance id {Excerpt.Of(instanceId!)}. Stop it, or wait until "
                            + "its session expires."
                    );
            }
            var sizeMax = decision.Context.Config.Int($"group.{group.Type}.max.size");
            return isKnown || group.Members.Count < sizeMax
                ? null
                : new(ErrorCode.GroupMaxSizeReached, $"The {group.Type} group has reached its maximum capacity of {sizeMax} members.");
        }

        /// <summary>Replaces a joining static member's predecessor, if there is one, and transfers its assignment.</summary>
        public void TakeOverInstance(string memberId, string? instanceId, GroupDecisionBuilder decision)
        {
            if (group.FindStatic(instanceId) is not { } old || (old.Id == memberId && old.Epoch != ModernMember.StaticLeaveEpoch))
                return;
            var member = old with { Id = memberId, Epoch = ModernMember.JoinEpoch, PreviousEpoch = ModernMember.JoinEpoch };
            decision.Context.OnJoined(group.Id, member.Client);
            var records = group.Records;
            decision.Apply([
                .. group.TombstonesOf(old.Id),
                records.Member(memberId, member),
                records.Target(memberId, group.TargetOf(old.Id)),
                records.CurrentAssignment(memberId, member),
            ]);
            group.RestartSession(member, decision);
        }

        public void OnSubscribed(TMember member, bool isNew, GroupDecisionBuilder decision)
        {
            group.BumpEpoch(
                isNew
                    ? new(RebalanceCause.MemberJoined, $"member {member.Id} joined")
                    : new(RebalanceCause.SubscriptionChanged, $"member {member.Id} changed its subscription"),
                decision
            );
            decision.Context.OnJoined(group.Id, member.Client);
        }

        /// <summary>Persists a member's updated current assignment.</summary>
        public void Advance(TMember member, GroupDecisionBuilder decision)
        {
            decision.Apply(group.Records.CurrentAssignment(member.Id, member));
            group.WatchRevocation(member, decision);
            if (group.RebalanceStart is not null && group.IsReconciled)
                group.EndRebalance(group.Epoch, group.Members.Count, decision);
        }

        /// <summary>Removes members and bumps the group epoch. Their partitions become available immediately.</summary>
        public void Remove(IEnumerable<string> memberIds, RebalanceReason reason, GroupDecisionBuilder decision)
        {
            decision.Apply(memberIds.SelectMany(group.TombstonesOf));
            group.BumpEpoch(reason, decision);
            if (group.IsEmpty)
            {
                decision.Apply(group.Records.TargetEpoch(group.Epoch, assignedAtMs: 0));
                group.EndRebalance(group.Epoch, 0, decision);
            }
            group.OffloadIfLarge(decision);
            group.OnMembersRemoved(decision);
        }

        public void RestartSession(TMember member, GroupDecisionBuilder decision) =>
            group.FenceAfter(group.SessionTimeoutMs(member, decision.ConfigOf(group.Id)), member.Id, MemberTimeout.Session, decision);

        public void WatchRevocation(TMember member, GroupDecisionBuilder decision)
        {
            if (member.State == MemberState.Unrevoked && member.Epoch != ModernMember.StaticLeaveEpoch)
                group.FenceAfter(member.RebalanceTimeoutMs, member.Id, MemberTimeout.Revocation, decision);
            else
                group.Activity.Cancel(member.Id, MemberTimeout.Revocation);
        }

        /// <summary>Starts or restarts a timer that fences the member when it expires.</summary>
        public void FenceAfter(int timeoutMs, string memberId, MemberTimeout kind, GroupDecisionBuilder decision)
        {
            if (group.Activity.Find(memberId, kind)?.TryPostpone(timeoutMs) == true)
                return;
            var timer = decision.Schedule(
                timeoutMs,
                () => 0,
                later =>
                {
                    if (group.Find(memberId) is not null && later.Settings.MemberRules.IsFencedBy(kind))
                        group.Remove([memberId], ReasonOf(kind, memberId), later);
                }
            );
            group.Activity.Set(memberId, kind, timer);
        }
    }

    /// <summary>Checks the member epoch of a heartbeat; null if the member may send it.</summary>
    /// <param name="ownsOnlyAssigned">Such a member may use its previous epoch: it has only missed a response.</param>
    public static Fault? CheckEpoch(this ModernMember member, int epoch, bool ownsOnlyAssigned) =>
        epoch == member.Epoch || (epoch < member.Epoch && epoch == member.PreviousEpoch && ownsOnlyAssigned)
            ? null
            : new(
                ErrorCode.FencedMemberEpoch,
                $"The member sent epoch {epoch} instead of {member.Epoch}. It must drop its partitions and join again."
            );

    /// <summary>
    /// Returns the error for a heartbeat whose group is missing or has another type. The group may have expired or been downgraded while
    /// the member was away. Clients join again after UNKNOWN_MEMBER_ID, but stop permanently after GROUP_ID_NOT_FOUND.
    /// </summary>
    public static Fault NoGroup(string groupId, Group? found, string type, int epoch)
    {
        var fault = GroupDescriptions.NotOfType(groupId, found, type);
        return epoch > 0 && found is not ModernGroup ? fault with { Code = ErrorCode.UnknownMemberId } : fault;
    }

    /// <summary>Validates the fields common to all heartbeat types. Returns an error message, or null if they are valid.</summary>
    public static string? FlawOf(string groupId, string memberId, int epoch, string? instanceId, string? rackId) =>
        epoch switch
        {
            _ when memberId.Trim() is "" => "MemberId can't be empty.",
            _ when groupId.Trim() is "" => "GroupId can't be empty.",
            _ when instanceId?.Trim() is "" => "InstanceId can't be empty.",
            _ when rackId?.Trim() is "" => "RackId can't be empty.",
            ModernMember.StaticLeaveEpoch when instanceId is null => "InstanceId can't be null.",
            < ModernMember.StaticLeaveEpoch => "MemberEpoch is invalid.",
            _ => null,
        };

    private static Fault Unknown(string memberId, string groupId) =>
        new(ErrorCode.UnknownMemberId, $"Member {Excerpt.Of(memberId)} is not a member of group {Excerpt.Of(groupId)}.");

    public static RebalanceReason Left(string memberId) => new(RebalanceCause.MemberLeft, $"member {memberId} left");

    private static RebalanceReason ReasonOf(MemberTimeout kind, string memberId) =>
        kind switch
        {
            MemberTimeout.Session => new(RebalanceCause.SessionExpired, $"the session of member {memberId} expired"),
            MemberTimeout.Revocation => new(RebalanceCause.RebalanceTimedOut, $"member {memberId} did not revoke its partitions in time"),
            MemberTimeout.Join => new(RebalanceCause.RebalanceTimedOut, $"member {memberId} did not rejoin in time"),
            _ => new(RebalanceCause.AssignmentNotFetched, $"member {memberId} did not request its assignment in time"),
        };
}
