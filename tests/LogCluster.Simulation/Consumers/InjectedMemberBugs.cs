using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Consumers;

/// <summary>All bugs that can be injected into consumer groups, by name. A test asserts that the simulator catches each.</summary>
public static class InjectedMemberBugs
{
    private static readonly SortedDictionary<string, MemberRules> All = new(StringComparer.Ordinal)
    {
        ["assigns-owned-partitions"] = new AssignsOwned(),
        ["takes-silence-for-a-revocation"] = new TrustsSilence(),
        ["accepts-commits-of-old-epochs"] = new AcceptsOldEpochs(),
        ["accepts-commits-of-fenced-members"] = new AcceptsStrangers(),
        ["replaces-a-running-static-member"] = new ReplacesRunning(),
        ["loaded-members-have-no-session"] = new ForgetsLoaded(),
        ["never-repeats-an-assignment"] = new NeverRepeats(),
        ["sessions-never-end"] = new IgnoresTimeout(MemberTimeout.Session),
        ["waits-for-a-revocation-for-ever"] = new IgnoresTimeout(MemberTimeout.Revocation),
        ["no-epoch-after-a-leave"] = new KeepsEpoch(RebalanceCause.MemberLeft),
        ["no-epoch-for-new-partitions"] = new KeepsEpoch(RebalanceCause.TopicsChanged),
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static ClusterBug Find(string? name) =>
        name is null ? ClusterBug.None : new() { Probe = _ => new() { Groups = settings => settings with { MemberRules = All[name] } } };

    private sealed class AssignsOwned : MemberRules
    {
        public override bool MayAssign(bool hasOtherOwner) => true;
    }

    private sealed class TrustsSilence : MemberRules
    {
        public override bool HasRevoked(bool? listsThem) => listsThem != true;
    }

    private sealed class AcceptsOldEpochs : MemberRules
    {
        public override bool HasOwnedSince(int commitEpoch, int? assignmentEpoch) => true;
    }

    private sealed class AcceptsStrangers : MemberRules
    {
        public override ErrorCode CommitOfStranger => ErrorCode.None;
    }

    private sealed class ReplacesRunning : MemberRules
    {
        public override bool HasReleasedInstance(int memberEpoch) => true;
    }

    private sealed class ForgetsLoaded : MemberRules
    {
        public override bool WatchesLoadedMembers => false;
    }

    private sealed class NeverRepeats : MemberRules
    {
        public override bool RepeatsAssignment(bool isFullRequest) => false;
    }

    private sealed class IgnoresTimeout(MemberTimeout ignored) : MemberRules
    {
        public override bool IsFencedBy(MemberTimeout timeout) => timeout != ignored;
    }

    private sealed class KeepsEpoch(RebalanceCause ignored) : MemberRules
    {
        public override int NextEpoch(int epoch, RebalanceCause cause) => cause == ignored ? epoch : epoch + 1;
    }
}
