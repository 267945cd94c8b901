using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Groups;

namespace LogCluster.Simulation.Transactions;

/// <summary>Commits offsets of the producers' groups outside of transactions. Some of them expire soon.</summary>
internal abstract class OffsetCommitter(ClusterWorkload workload, TransactionLedger ledger, string name)
    : CommittedClient(workload, ledger, name)
{
    private const short CommitVersion = 9;

    /// <summary>The last version whose offsets may have a retention of their own.</summary>
    private const short RetentionVersion = 4;

    private const int RetentionMsMax = 2_000;

    /// <param name="member">Null for a client outside of the group.</param>
    protected Task<ErrorCode?> CommitAsync(string group, GroupMembership? member)
    {
        var write = Ledger.Offsets.Begin(group, Workload.World.Now, null);
        write.Expires = Random.Next(3) == 0;
        var request = new OffsetCommitRequest
        {
            GroupId = group,
            GenerationIdOrMemberEpoch = member?.Generation ?? -1,
            MemberId = member?.MemberId ?? "",
            RetentionTimeMs = write.Expires ? Random.Next(RetentionMsMax) : -1,
            Topics =
            [
                new()
                {
                    Name = TransactionPlan.Topic,
                    Partitions =
                    [
                        new()
                        {
                            PartitionIndex = 0,
                            CommittedOffset = write.Offset,
                            CommittedMetadata = "",
                        },
                    ],
                },
            ],
        };
        return WriteAsync(write, async () =>
            (await AskAsync(GroupType, group, request, write.Expires ? RetentionVersion : CommitVersion))?.Topics[0].Partitions[0].ErrorCode
        );
    }

    protected async Task<ErrorCode?> WriteAsync(OffsetWrite write, Func<Task<ErrorCode?>> ask)
    {
        var error = await ask();
        Workload.World.Trace($"{Name}: {write} of {write.Group} -> {error}");
        if (error == ErrorCode.None)
            write.EndedAt = Workload.World.Now;
        else
            ForgetCoordinators();
        return error;
    }
}

/// <summary>Commits and deletes offsets without being a member. A group with members refuses its commits.</summary>
internal sealed class OffsetMeddler(ClusterWorkload workload, TransactionLedger ledger, string name, IReadOnlyList<string> groups)
    : OffsetCommitter(workload, ledger, name)
{
    private const int PauseMsMax = 1_500;

    protected override async Task RunAsync()
    {
        while (!Workload.IsEnding)
        {
            var group = groups[Random.Next(groups.Count)];
            await (Random.Next(4) == 0 ? DeleteAsync(group) : CommitAsync(group, null));
            await Delay(Random.Next(PauseMsMax));
            await FetchOffsetAsync(group);
            await Delay(Random.Next(PauseMsMax));
        }
    }

    private Task<ErrorCode?> DeleteAsync(string group)
    {
        var request = new OffsetDeleteRequest
        {
            GroupId = group,
            Topics = [new() { Name = TransactionPlan.Topic, Partitions = [new() { PartitionIndex = 0 }] }],
        };
        return WriteAsync(Ledger.Offsets.Begin(group, Workload.World.Now, null, deletes: true), async () => await AskAsync(
                GroupType,
                group,
                request,
                0
            )
                is not { } response
                ? null
            : response.ErrorCode != ErrorCode.None ? response.ErrorCode
            : response.Topics[0].Partitions[0].ErrorCode);
    }
}

/// <summary>
/// Joins the group of a producer, commits some offsets, and leaves or dies. So the group rebalances while transactions commit offsets, and
/// some producers name a member that was replaced.
/// </summary>
internal sealed class PassingMember(ClusterWorkload workload, TransactionLedger ledger, string name, string group)
    : OffsetCommitter(workload, ledger, name)
{
    private const short JoinVersion = 9;
    private const short SyncVersion = 5;
    private const short LeaveVersion = 5;
    private const int RebalanceTimeoutMs = 2_000;
    private const int StayMsMax = 600;
    private const int PauseMsMax = 2_000;

    protected override async Task RunAsync()
    {
        GroupMembership? member = null;
        while (!Workload.IsEnding)
        {
            // A member that joins again may begin the next generation.
            member = await JoinAsync(member?.MemberId ?? "");
            if (member is null)
                ForgetCoordinators();
            else if (!await StayAsync(member))
                member = null;
            await Delay(Random.Next(PauseMsMax));
        }
    }

    private async Task<GroupMembership?> JoinAsync(string memberId)
    {
        var began = Workload.World.Now;
        var request = new JoinGroupRequest
        {
            GroupId = group,
            MemberId = memberId,
            SessionTimeoutMs = GroupMember.SessionTimeoutMs,
            RebalanceTimeoutMs = RebalanceTimeoutMs,
            ProtocolType = GroupProtocol.Type,
            Protocols = [new() { Name = GroupProtocol.Assignor, Metadata = GroupProtocol.Subscription() }],
        };
        var joined = await AskAsync(GroupType, group, request, JoinVersion);
        if (joined?.ErrorCode == ErrorCode.MemberIdRequired)
        {
            request.MemberId = joined.MemberId;
            joined = await AskAsync(GroupType, group, request, JoinVersion);
        }

        if (joined?.ErrorCode != ErrorCode.None)
            return null;
        var sync = new SyncGroupRequest
        {
            GroupId = group,
            GenerationId = joined.GenerationId,
            MemberId = joined.MemberId,
            ProtocolType = joined.ProtocolType,
            ProtocolName = joined.ProtocolName,
            Assignments = joined.Leader == joined.MemberId ? GroupProtocol.Assign(joined, partitionCount: 1) : [],
        };
        if ((await AskAsync(GroupType, group, sync, SyncVersion))?.ErrorCode != ErrorCode.None)
            return null;
        var member = new GroupMembership(group, joined.MemberId, joined.GenerationId, began, Workload.World.Now);
        Workload.World.Trace($"{Name}: is {member.MemberId} in generation {member.Generation} of {group}");
        Ledger.Offsets.OnJoined(member);
        return member;
    }

    /// <summary>False when it has left the group, or was removed.</summary>
    private async Task<bool> StayAsync(GroupMembership member)
    {
        while (Random.Next(3) != 0)
        {
            await FetchOffsetAsync(group);
            if (await CommitAsync(group, member) != ErrorCode.None)
                return false;
            await Delay(Random.Next(StayMsMax));
        }

        switch (Random.Next(3))
        {
            case 0:
                return true;
            case 1:
                await AskAsync(
                    GroupType,
                    group,
                    new LeaveGroupRequest { GroupId = group, Members = [new() { MemberId = member.MemberId }] },
                    LeaveVersion
                );
                return false;
            default:
                // It dies, and its session has to expire.
                return false;
        }
    }
}

/// <summary>A member in a generation of its group.</summary>
/// <param name="JoinedAfter">The generation began later.</param>
/// <param name="KnownAt">The generation began earlier.</param>
internal sealed record GroupMembership(string Group, string MemberId, int Generation, TimeSpan JoinedAfter, TimeSpan KnownAt);
