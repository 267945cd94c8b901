using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;

namespace LogCluster.Simulation.Groups;

/// <summary>Group coordinators with one wrong rule each.</summary>
internal static class InjectedGroupBugs
{
    private const int SecondsPerMinute = 60;

    public static IReadOnlyList<(string Name, GroupRules Rules)> All { get; } =
    [
        ("generation-not-checked", new IgnoresGeneration()),
        ("generation-not-raised", new KeepsGeneration()),
        ("begins-before-all-have-joined", new WaitsForNoMember()),
        ("assignment-of-before-kept", new KeepsAssignments()),
        ("static-member-not-fenced", new KeepsStaticIds()),
        ("sessions-never-end", new KeepsSilentMembers()),
        ("sessions-not-resumed-after-a-restart", new IgnoresLoadedSessions()),
        ("commits-of-strangers-accepted", new AcceptsNonMembers()),
        ("groups-with-members-deleted", new DeletesAnyGroup()),
        ("offsets-that-are-read-from-deleted", new DeletesAnyOffset()),
        ("offsets-that-are-read-from-expire", new ExpiresAnyOffset()),
        ("offsets-expire-too-soon", new ConfusesMinutesWithSeconds()),
        ("offsets-never-expire", new NeverExpires()),
        ("offsets-of-every-topic-go-with-one", new DeletesOffsetsOfAll()),
    ];

    private sealed class IgnoresGeneration : GroupRules
    {
        public override bool IsCurrent(int generation, int current) => true;
    }

    private sealed class KeepsGeneration : GroupRules
    {
        public override int NextGeneration(int current) => Math.Max(1, current);
    }

    private sealed class WaitsForNoMember : GroupRules
    {
        public override bool MayStartGeneration(bool haveAllJoined) => true;
    }

    private sealed class KeepsAssignments : GroupRules
    {
        public override bool MayKeepAssignment => true;
    }

    private sealed class KeepsStaticIds : GroupRules
    {
        public override string IdOfReplacement(string oldId, string newId) => oldId;
    }

    private sealed class KeepsSilentMembers : GroupRules
    {
        public override bool MayRemoveSilent(ClassicMember member) => false;
    }

    private sealed class IgnoresLoadedSessions : GroupRules
    {
        public override int SessionAfterLoadingMs(ClassicMember member) => int.MaxValue;
    }

    private sealed class AcceptsNonMembers : GroupRules
    {
        public override bool MayCommitAsNonMember(bool isEmpty) => true;
    }

    private sealed class DeletesAnyGroup : GroupRules
    {
        public override bool MayDeleteGroup(bool isEmpty) => true;
    }

    private sealed class DeletesAnyOffset : GroupRules
    {
        public override bool MayDeleteOffset(bool isSubscribed) => true;
    }

    private sealed class ExpiresAnyOffset : GroupRules
    {
        public override bool MayExpire(bool isSubscribed) => true;
    }

    private sealed class ConfusesMinutesWithSeconds : GroupRules
    {
        public override long RetentionMs(long configuredMs) => configuredMs / SecondsPerMinute;
    }

    private sealed class NeverExpires : GroupRules
    {
        public override bool MayExpire(bool isSubscribed) => false;
    }

    private sealed class DeletesOffsetsOfAll : GroupRules
    {
        public override bool IsDeleted(string topic, Uuid topicId, DeletedTopics deleted) => true;
    }
}
