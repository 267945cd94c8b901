using LogCluster.Broker;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Node.Authorization;
using LogCluster.Rules;

namespace LogCluster.Server.Http;

/// <summary>
/// Serves <c>/groups</c> and <c>/groups/NAME/lag</c> as JSON for the groups that this node coordinates. Returns 503 during startup or group
/// loading, 403 without permission, and 404 for an unknown group. Thread-safe.
/// </summary>
internal sealed class GroupPages(BrokerNode node)
{
    private static readonly HttpPage Starting = HttpPage.Error(503, "The node is starting.");

    public async Task<HttpPage> ListAsync(Access access)
    {
        if (node.Groups is not { } groups)
            return Starting;
        var listed = await groups.ListAsync();
        if (listed.ErrorCode != ErrorCode.None)
            return HttpPage.Error(503, $"{listed.ErrorCode}");
        var rows = listed
            .Groups.Where(group => access.ListsGroup(group.GroupId))
            .Select(group => new GroupList.Row(group.GroupId, group.GroupState, group.GroupType, group.ProtocolType));
        return HttpPage.Json(200, new GroupList([.. rows]));
    }

    public async Task<HttpPage> LagAsync(Access access, string group)
    {
        if (node.Groups is not { } groups)
            return Starting;
        if (access.CheckGroupDescription(group) is not null)
            return HttpPage.Error(403, $"This endpoint requires permission to describe the group {group}.");
        var (error, all) = await groups.LagAsync(group);
        if (error == ErrorCode.GroupIdNotFound)
            return HttpPage.Error(404, $"This node coordinates no group {group}. If it exists, another node reports it.");
        if (error != ErrorCode.None)
            return HttpPage.Error(503, $"{error}");
        var lags = all.Where(lag => access.Allows(AclOperation.Describe, Resource.Topic(lag.Partition.Topic))).ToList();
        var rows = lags.ConvertAll(lag => new GroupLag.LagRow(
            lag.Partition.Topic,
            lag.Partition.Partition,
            lag.Committed,
            lag.EndOffset,
            lag.Records,
            lag.LagSeconds
        ));
        return HttpPage.Json(200, new GroupLag(group, PartitionLag.TotalOf(lags), rows));
    }
}

internal sealed record GroupList(List<GroupList.Row> Groups)
{
    public sealed record Row(string Group, string State, string Type, string ProtocolType);
}

/// <summary>How far a group is behind, in records. A figure is null while the leader of its partition does not respond.</summary>
internal sealed record GroupLag(string Group, long? Lag, List<GroupLag.LagRow> Partitions)
{
    public sealed record LagRow(string Topic, int Partition, long? Committed, long? End, long? Lag, double? LagSeconds);
}
