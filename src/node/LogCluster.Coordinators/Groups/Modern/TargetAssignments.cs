using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// Bumps the epoch of a <see cref="ModernGroup"/> and computes its target assignment, at most once per assignment interval (KIP-1263).
/// Small groups are assigned during a heartbeat. Large groups are assigned outside the state machine loop, so that other groups do not
/// wait.
/// </summary>
internal static class TargetAssignments
{
    /// <summary>
    /// The largest group, measured as members times partitions, that is assigned inline. An assignor takes a few milliseconds at this size.
    /// </summary>
    private static int InlineAssignmentSizeMax => Knob.Of(10_000);

    extension<TMember, TTarget>(ModernGroup<TMember, TTarget> group)
        where TMember : ModernMember, new()
        where TTarget : class
    {
        public void BumpEpoch(RebalanceReason reason, GroupDecisionBuilder decision)
        {
            decision.Apply(group.EpochRecord(decision.Settings.MemberRules.NextEpoch(group.Epoch, reason.Cause), decision));
            group.RebalanceStart ??= new RebalanceStart(reason, decision.Timers.ElapsedMs);
        }

        /// <summary>Raises the epoch if the topics of the group have changed in the metadata.</summary>
        public void FollowMetadata(GroupDecisionBuilder decision)
        {
            if (group.Activity.CheckedImageOffset != decision.Image.NextOffset && !group.HasCurrentHash(decision.Image))
                group.BumpEpoch(
                    new(
                        RebalanceCause.TopicsChanged,
                        group.HasPauseIn(decision.Image) ? "it is paused" : "its topics changed, or it was resumed"
                    ),
                    decision
                );
            group.Activity.CheckedImageOffset = decision.Image.NextOffset;
        }

        /// <summary>
        /// Computes or schedules a target assignment if the current one is older than the group epoch. Every heartbeat calls this.
        /// </summary>
        public void UpdateTarget(GroupDecisionBuilder decision)
        {
            group.OffloadIfLarge(decision);
            if (group.IsAssigning && !group.Activity.IsAssignmentUnderWay && RemainingIntervalMs(group, decision) == 0)
                group.Install(group.Epoch, group.Members, group.PlanAssignment(decision)(), decision);
        }

        /// <summary>Holds back the next target assignment, so that members that start together get one assignment.</summary>
        public void DelayTarget(int delayMs, GroupDecisionBuilder decision)
        {
            if (delayMs == 0 || group.Activity.IsAssignmentUnderWay)
                return;
            group.Activity.IsAssignmentUnderWay = true;
            decision.Schedule(delayMs, () => 0, later => group.Offload(later));
        }

        public void OffloadIfLarge(GroupDecisionBuilder decision)
        {
            if (!group.IsAssigning || group.Activity.IsAssignmentUnderWay)
                return;
            var size = group.Members.Count * group.Topics.Sum(topic => decision.Image.FindTopic(topic)?.Partitions.Count ?? 1L);
            if (size <= InlineAssignmentSizeMax || !decision.ConfigOf(group.Id).Flag($"{group.Type}.assignor.offload.enable"))
                return;
            group.Activity.IsAssignmentUnderWay = true;
            decision.Schedule(RemainingIntervalMs(group, decision), () => 0, later => group.Offload(later));
        }

        private void Offload(GroupDecisionBuilder decision)
        {
            group.Activity.IsAssignmentUnderWay = !group.IsEmpty;
            if (group.Activity.HasEnded || group.IsEmpty)
                return;
            group.FollowMetadata(decision);
            var (epoch, members) = (group.Epoch, group.Members.ToList());
            decision.Offload(group.PlanAssignment(decision), (targets, later) =>
            {
                // A result for an older group epoch counts too: otherwise a group that keeps changing would never get one.
                if (targets is not null && !group.Activity.HasEnded && epoch > group.AssignmentEpoch)
                    group.Install(epoch, members, targets, later);
                group.Activity.IsAssignmentUnderWay = false;
                if (targets is not null)
                    group.OffloadIfLarge(later);
            });
        }

        /// <summary>Stores a computed target assignment, writing only the member targets that changed.</summary>
        /// <param name="members">As the assignor saw them. Some may have left since, and static ones may have another id.</param>
        private void Install(
            int epoch,
            IEnumerable<TMember> members,
            IReadOnlyDictionary<string, TTarget> targets,
            GroupDecisionBuilder decision
        )
        {
            foreach (var planned in members)
            {
                var target = targets[planned.Id];
                if (
                    (group.Find(planned.Id) ?? group.FindStatic(planned.InstanceId)) is { } member
                    && !target.Equals(group.TargetOf(member.Id))
                )
                    decision.Write(group.Records.Target(member.Id, target));
            }
            decision.Apply(group.Records.TargetEpoch(epoch, decision.WallClockMs));
        }
    }

    /// <summary>
    /// Returns the time until the next assignment is allowed. A future timestamp comes from another clock, and must not delay the group.
    /// </summary>
    private static long RemainingIntervalMs(ModernGroup group, GroupDecisionBuilder decision) =>
        group.AssignedAtMs > decision.WallClockMs
            ? 0
            : Math.Max(
                0,
                group.AssignedAtMs + decision.ConfigOf(group.Id).Int($"{group.Type}.assignment.interval.ms") - decision.WallClockMs
            );
}
