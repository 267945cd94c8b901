using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Simulation.Clients;

namespace LogCluster.Simulation.Groups;

/// <summary>
/// A client outside all groups that interferes with them: it describes and deletes them, deletes their offsets and commits for them. The
/// coordinator must refuse all changes while a group has members. The client also commits once for a group that never has members.
/// </summary>
internal sealed class GroupOutsider(Workload workload, string name, IReadOnlyList<GroupHistory> groups, GroupHistory emptyGroup)
    : SimulatedClient(workload, name)
{
    private const short DescribeVersion = 5;
    private const short DeleteVersion = 2;
    private const short DeleteOffsetsVersion = 0;
    private const short CommitVersion = 9;
    private const int PauseMsMax = 700;
    private const int OutsiderGeneration = -1;

    private bool _hasCommittedToEmptyGroup;

    protected override async Task UseAsync(BrokerClient broker)
    {
        while (!Workload.IsEnding)
        {
            var group = groups[Random.Next(groups.Count)];
            var choice = Random.Next(100);
            if (!_hasCommittedToEmptyGroup)
                _hasCommittedToEmptyGroup = await CommitAsync(broker, emptyGroup, partition: 0);
            else if (choice < 25)
                await CheckCommitsAsync(broker, emptyGroup, Name);
            else if (choice < 55)
                await DescribeAsync(broker, group);
            else if (choice < 80)
                await CommitAsync(broker, group, Random.Next(group.PartitionCount));
            else if (choice < 90)
                await DeleteAsync(group, "the deletion", () => DeleteGroupAsync(broker, group));
            else
                await DeleteAsync(group, "the deletion of an offset", () =>
                    DeleteOffsetAsync(broker, group, Random.Next(group.PartitionCount))
                );
            await Delay(Random.Next(PauseMsMax));
        }
    }

    /// <summary>Reads and checks the committed offsets; null if the coordinator does not return them.</summary>
    public static async Task<IReadOnlyList<long>?> CheckCommitsAsync(BrokerClient broker, GroupHistory group, string name)
    {
        var expected = group.Expect(mayBeOutdated: false);
        using var response = await broker.SendAsync(
            GroupProtocol.FetchOffsets(group.Name, group.PartitionCount),
            GroupProtocol.FetchOffsetsVersion,
            RequestTimeout
        );
        var answer = response.Body.Groups[0];
        if (answer.ErrorCode != ErrorCode.None)
            return null;
        foreach (var partition in answer.Topics[0].Partitions)
            group.OnFetched(name, partition.PartitionIndex, partition.CommittedOffset, expected);
        return [.. answer.Topics[0].Partitions.Select(partition => partition.CommittedOffset)];
    }

    private async Task DescribeAsync(BrokerClient broker, GroupHistory group)
    {
        var live = group.LiveMembers(Workload.World.Now);
        using var response = await broker.SendAsync(new DescribeGroupsRequest { Groups = [group.Name] }, DescribeVersion, RequestTimeout);
        var described = response.Body.Groups[0];
        if (described.ErrorCode != ErrorCode.None)
            return;
        if (described.GroupState is "Dead" or "Empty")
            group.OnEmptyGroupOperation($"the state {described.GroupState}", live, Workload.World.Now);
        var owned =
            described.GroupState == "Stable"
                ? described.Members.SelectMany(member => GroupProtocol.Decode(member.MemberAssignment.Span)).ToList()
                : [];
        if (owned.Distinct().Count() != owned.Count)
            throw History.Fail($"group {group.Name} is described with partitions of two owners: {string.Join(' ', owned)}");
    }

    private async Task<bool> CommitAsync(BrokerClient broker, GroupHistory group, int partition)
    {
        var (live, powerLosses) = (group.LiveMembers(Workload.World.Now), History.PowerLossCount);
        var offset = group.NextPosition(partition);
        using var response = await broker.SendAsync(
            GroupProtocol.Commit(group.Name, "", null, OutsiderGeneration, [(partition, offset)]),
            CommitVersion,
            RequestTimeout
        );
        if (response.Body.Topics[0].Partitions[0].ErrorCode != ErrorCode.None)
            return false;
        group.OnEmptyGroupOperation("a commit by a non-member", live, Workload.World.Now);
        group.OnCommitAcknowledged(partition, offset, powerLosses);
        Workload.World.Trace($"{Name}: committed {offset} of partition {partition} for group {group.Name}");
        return true;
    }

    private async Task DeleteAsync(GroupHistory group, string what, Func<Task<ErrorCode>> delete)
    {
        var live = group.LiveMembers(Workload.World.Now);
        ErrorCode error;
        try
        {
            error = await delete();
        }
        catch (IOException)
        {
            group.OnDeletionUnknown();
            throw;
        }

        Workload.World.Trace($"{Name}: {what} of group {group.Name} -> {error}");
        if (error == ErrorCode.CoordinatorNotAvailable)
            group.OnDeletionUnknown();
        if (error != ErrorCode.None)
            return;
        group.OnEmptyGroupOperation(what, live, Workload.World.Now);
        group.OnDeleted();
    }

    private static async Task<ErrorCode> DeleteGroupAsync(BrokerClient broker, GroupHistory group)
    {
        using var response = await broker.SendAsync(new DeleteGroupsRequest { GroupsNames = [group.Name] }, DeleteVersion, RequestTimeout);
        return response.Body.Results[0].ErrorCode;
    }

    private static async Task<ErrorCode> DeleteOffsetAsync(BrokerClient broker, GroupHistory group, int partition)
    {
        var request = new OffsetDeleteRequest
        {
            GroupId = group.Name,
            Topics = [new() { Name = GroupPlan.Topic, Partitions = [new() { PartitionIndex = partition }] }],
        };
        using var response = await broker.SendAsync(request, DeleteOffsetsVersion, RequestTimeout);
        return response.Body.ErrorCode != ErrorCode.None ? response.Body.ErrorCode : response.Body.Topics[0].Partitions[0].ErrorCode;
    }
}

/// <summary>Reads the committed offsets of a group, once or until all are gone.</summary>
internal sealed class OffsetsWatcher(Workload workload, string name, GroupHistory group, bool untilGone) : SimulatedClient(workload, name)
{
    private const int PauseMs = 500;

    protected override async Task UseAsync(BrokerClient broker)
    {
        while (true)
        {
            var offsets = await GroupOutsider.CheckCommitsAsync(broker, group, Name);
            if (offsets is not null && (!untilGone || offsets.All(offset => offset < 0)))
                return;
            await Delay(PauseMs);
        }
    }
}
