using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Node.Groups;

/// <summary>Selects the groups that get a time series, so that abandoned groups do not displace active groups. Pure.</summary>
internal static class GroupRanking
{
    /// <summary>Builds a request whose response can be ranked.</summary>
    public static ListGroupsRequest Request() => new() { WantsOwnTypes = true };

    public static bool HasMembers(this ListGroupsResponse.ListedGroup group) => group.GroupState != "Empty";

    /// <summary>
    /// Orders the groups with members by name, which keeps their series stable, and then the others like <see cref="InactiveGroups"/>.
    /// </summary>
    public static List<ListGroupsResponse.ListedGroup> Rank(ListGroupsResponse listed)
    {
        var byUse = listed.Groups.OrderBy(group => group.GroupId, StringComparer.Ordinal).ToLookup(HasMembers);
        return [.. byUse[true], .. InactiveGroups.Order(byUse[false], group => group.UsedAtMs, group => group.LossRank)];
    }

    /// <summary>
    /// Selects the most urgent statuses. Groups without members get at most half of the series while groups with members need the rest.
    /// </summary>
    /// <param name="ranked">The result of <see cref="Rank"/>.</param>
    public static List<(string Group, Condition Condition)> SelectStatuses(
        List<ListGroupsResponse.ListedGroup> ranked,
        Dictionary<string, Condition> conditions,
        int countMax
    )
    {
        var byUse = ranked
            .Where(group => conditions.ContainsKey(group.GroupId))
            .ToLookup(HasMembers, group => (Group: group.GroupId, Condition: conditions[group.GroupId]));
        // The ranking decides among the problems, because one trim gives the worst status to all abandoned groups.
        var inactive = byUse[false]
            .OrderByDescending(one => one.Condition >= Condition.Held)
            .Take(Math.Max(countMax / 2, countMax - byUse[true].Count()));
        return [.. byUse[true].Concat(inactive).OrderByDescending(one => one.Condition).Take(countMax)];
    }
}
