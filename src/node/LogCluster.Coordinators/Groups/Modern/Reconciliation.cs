using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// Moves one member towards its target assignment (KIP-848). The member first revokes the partitions or tasks that it loses, in its old
/// epoch. Then it gets the epoch of the target, and each new one as soon as its owner has revoked it.
/// </summary>
/// <remarks>
/// A task of Kafka Streams that only changes its role never leaves the member, which would close its store and have to rebuild it. So a
/// standby task stays until the step that makes it active, and an active task becomes a standby in the step that revokes it.
/// </remarks>
internal static class Reconciliation
{
    extension<TMember, T>(OwningGroup<TMember, T> group)
        where TMember : OwningMember<T>, new()
        where T : IComparable<T>
    {
        /// <summary>Advances a member as far as currently possible toward its target assignment, and returns the updated member.</summary>
        /// <param name="reported">The items that the member says it owns; null if it does not say.</param>
        public TMember Reconcile(TMember member, ValueSet<T>? reported, GroupDecisionBuilder decision)
        {
            var next = group.NextStep(member, reported, decision);
            if (!ReferenceEquals(next, member))
                group.Advance(next, decision);
            return next;
        }

        /// <summary>
        /// Computes a member's next reconciliation step without applying it. Returns the same instance if the member cannot advance.
        /// </summary>
        public TMember NextStep(TMember member, ValueSet<T>? reported, GroupDecisionBuilder decision)
        {
            var rules = decision.Settings.MemberRules;
            if (!HasRevoked(member.Revoking))
                return member;
            // The target stays as it is, so each member gets its partitions back after the pause.
            var target = group.IsHeldIn(decision.Image) ? [] : group.WantedBy(member, decision.Image).ToHashSet();
            var lost = member.Assigned.RemoveRange(target);
            lost = lost.RemoveRange(lost.Keys.Where(item => group.IsPassive(item) && group.OtherRolesOf(item).Any(target.Contains)));
            var kept = member.Assigned.RemoveRange(lost.Keys);
            if (!HasRevoked(lost))
            {
                var demoted = lost
                    .Keys.SelectMany(group.OtherRolesOf)
                    .Where(item => target.Contains(item) && !group.HasOtherOwner(member, item));
                kept = kept.SetItems(demoted.Select(item => KeyValuePair.Create(item, member.Epoch)));
                return member with { State = MemberState.Unrevoked, PreviousEpoch = member.Epoch, Assigned = kept, Revoking = lost };
            }

            var missing = target.Where(item => !kept.ContainsKey(item)).ToList();
            var free = missing.FindAll(item => rules.MayAssign(group.HasOtherOwner(member, item)));
            var state = free.Count == missing.Count ? MemberState.Stable : MemberState.Unreleased;
            if (state == member.State && member.Epoch == group.AssignmentEpoch && free.Count == 0 && lost.IsEmpty)
                return member;
            return member with
            {
                State = state,
                Epoch = group.AssignmentEpoch,
                PreviousEpoch = member.Epoch,
                Assigned = kept.RemoveRange(free.SelectMany(group.OtherRolesOf))
                    .AddRange(free.Select(item => KeyValuePair.Create(item, group.AssignmentEpoch))),
                Revoking = member.Revoking.Clear(),
            };

            bool HasRevoked(ImmutableSortedDictionary<T, int> items) => items.IsEmpty || rules.HasRevoked(reported?.Any(items.ContainsKey));
        }

        /// <summary>Validates the identity and epoch of a heartbeat other than a join. Returns the error, or null if it is valid.</summary>
        public Fault? CheckHeartbeat(string memberId, string? instanceId, int epoch, ValueSet<T>? reported, GroupDecisionBuilder decision)
        {
            if (group.CheckIdentity(memberId, instanceId) is { } fault)
                return fault;
            var member = group.Find(memberId)!;
            return epoch < 0 ? null : member.CheckEpoch(epoch, decision.Settings.MemberRules.MayRetryEpoch(reported?.All(MayOwn)));

            // The member may have missed the response that promoted its standby task.
            bool MayOwn(T item) =>
                member.Assigned.ContainsKey(item) || (group.IsPassive(item) && group.OtherRolesOf(item).Any(member.Assigned.ContainsKey));
        }

        /// <summary>Removes a leaving member, or retains the assignment of a static member that leaves temporarily.</summary>
        /// <param name="epoch"><c>LeaveEpoch</c> or <c>StaticLeaveEpoch</c>.</param>
        public void Leave(string memberId, int epoch, GroupDecisionBuilder decision)
        {
            if (epoch == ModernMember.LeaveEpoch)
            {
                group.Remove([memberId], Membership.Left(memberId), decision);
                return;
            }
            // The successor of a static member begins with epoch 0, and owns the assignment from the start.
            var member = group.Find(memberId)!;
            var kept = member.Assigned.ToImmutableSortedDictionary(item => item.Key, _ => ModernMember.JoinEpoch);
            group.Advance(member with { Epoch = epoch, Assigned = kept, Revoking = member.Revoking.Clear() }, decision);
        }
    }
}

/// <summary>A group whose partitions or tasks each have one owner: a consumer group or a streams group.</summary>
internal abstract class OwningGroup<TMember, T>(string id) : ModernGroup<TMember, ValueSet<T>>(id)
    where TMember : OwningMember<T>, new()
    where T : IComparable<T>
{
    /// <summary>Returns the part of a member's target assignment that it still subscribes to.</summary>
    public virtual IEnumerable<T> WantedBy(TMember member, MetadataImage image) => TargetOf(member.Id) ?? ValueSet<T>.Empty;

    /// <summary>Returns whether another member owns the partition or task, so that this member must wait for its revocation.</summary>
    public abstract bool HasOtherOwner(TMember member, T item);

    /// <summary>Returns the same task in each of its other roles. Partitions have no roles, so the default is empty.</summary>
    public virtual IEnumerable<T> OtherRolesOf(T item) => [];

    /// <summary>Returns whether a task only replicates state, so that it can change roles without a revocation.</summary>
    public virtual bool IsPassive(T item) => false;

    protected override bool HasRevokedAll(GroupDecisionBuilder decision) => !Members.Any(member => member.Owned.Any());
}

/// <summary>A member that owns partitions or tasks. Immutable.</summary>
internal abstract record OwningMember<T> : ModernMember
    where T : IComparable<T>
{
    public static readonly ImmutableSortedDictionary<T, int> Nothing = ImmutableSortedDictionary<T, int>.Empty;

    /// <summary>The member's partitions or tasks, each with the epoch in which it was assigned (KIP-1251).</summary>
    public ImmutableSortedDictionary<T, int> Assigned { get; init; } = Nothing;

    /// <summary>The partitions or tasks pending revocation. The member owns them until it confirms the revocation.</summary>
    public ImmutableSortedDictionary<T, int> Revoking { get; init; } = Nothing;

    public IEnumerable<T> Owned => Assigned.Keys.Concat(Revoking.Keys);

    /// <summary>Returns the epoch in which the member got an item; null if it does not own the item.</summary>
    public int? OwnedSince(T item) => Assigned.TryGetValue(item, out var epoch) || Revoking.TryGetValue(item, out epoch) ? epoch : null;

    public bool HasAssignmentOf(OwningMember<T> other) => Assigned == other.Assigned || Assigned.Keys.SequenceEqual(other.Assigned.Keys);

    /// <summary>
    /// Whether a valid heartbeat is an unchanged retry whose response was lost. The member must not advance before it learns its epoch,
    /// because another retry would then be two epochs behind.
    /// </summary>
    public bool IsRetriedHeartbeat(int epoch, ValueSet<T>? reported) => reported is null && epoch != JoinEpoch && epoch != Epoch;

    /// <summary>
    /// Pairs a record's items with their assignment epochs. Records from before KIP-1251 have none, so the member epoch is used.
    /// </summary>
    public static IEnumerable<KeyValuePair<T, int>> WithEpochs(IEnumerable<T> items, List<int>? epochs, int memberEpoch) =>
        items.Select((item, index) => KeyValuePair.Create(item, index < epochs?.Count ? epochs[index] : Math.Max(memberEpoch, 0)));
}
