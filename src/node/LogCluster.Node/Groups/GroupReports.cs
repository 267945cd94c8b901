using LogCluster.Coordinators.Groups;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>Reports on the groups that this node coordinates, for operators and dashboards. Thread-safe.</summary>
public sealed class GroupReports
{
    private readonly GroupCoordinator _groups;
    private readonly GroupSampler _sampler;
    private readonly GroupMonitor _monitor;

    public GroupReports(GroupCoordinator groups, GroupSampler sampler, GroupMonitor monitor) =>
        (_groups, _sampler, _monitor) = (groups, sampler, monitor);

    /// <inheritdoc cref="GroupMonitor.Statuses"/>
    public IReadOnlyList<(string Group, Condition Condition)> Statuses => _monitor.Statuses;

    public async Task<ListGroupsResponse> ListAsync() => await _groups.ListGroupsAsync(new ListGroupsRequest());

    /// <summary>Returns a group's lag for each partition. The lag is unknown for partitions whose leader does not respond.</summary>
    public async Task<(ErrorCode Error, IReadOnlyList<PartitionLag> Lags)> LagAsync(string group)
    {
        if (await _sampler.SampleAsync([group], (_, _) => true) is [var sample])
            return (ErrorCode.None, [.. sample.Partitions.Select(partition => partition.Lag)]);
        var listed = await ListAsync();
        var isUnknown = listed.ErrorCode == ErrorCode.None && !listed.Groups.Exists(known => known.GroupId == group);
        return (isUnknown ? ErrorCode.GroupIdNotFound : ErrorCode.CoordinatorLoadInProgress, []);
    }

    /// <summary>Samples the groups for the metrics; null while groups are being loaded.</summary>
    public async Task<GroupStats?> FiguresAsync(int groupsMax)
    {
        if (await _groups.ListGroupsAsync(GroupRanking.Request()) is not { ErrorCode: ErrorCode.None } listed)
            return null;
        var first = GroupRanking.Rank(_monitor.WithLossRanks(listed)).Take(groupsMax).Select(group => group.GroupId);
        return new(
            listed
                .Groups.CountBy(group => (group.GroupState, group.GroupType == ConsumerProtocol.RocketMq ? "classic" : group.GroupType))
                .ToDictionary(),
            (await _sampler.SampleAsync(first, (_, _) => true)).ConvertAll(_monitor.WithRememberedLosses)
        );
    }
}

/// <summary>
/// The number of this node's groups by state and type, with samples of the first groups in the <see cref="GroupRanking"/>.
/// </summary>
public sealed record GroupStats(IReadOnlyDictionary<(string State, string Type), int> States, IReadOnlyList<GroupSample> Samples);
