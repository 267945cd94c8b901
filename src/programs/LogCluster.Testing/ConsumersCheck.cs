using System.Diagnostics;
using LogCluster.Admin;
using LogCluster.Admin.Groups;

namespace LogCluster.Testing;

/// <summary>
/// Checks whether a group's consumers are ready to receive new records from every partition of a topic. Use one instance per wait. Not
/// thread-safe.
/// </summary>
internal sealed class ConsumersCheck(IReadOnlyList<TestNode> nodes, string name, string topicName, int memberCount)
{
    /// <summary>
    /// The current assignment and when it was first seen. Earlier fetches are ignored, because a consumer without a commit repositions
    /// after a rebalance.
    /// </summary>
    private (string Assignment, long Timestamp) _stableSince = ("", 0);

    /// <summary>Returns null if the consumers are ready, and otherwise a sentence that explains why not.</summary>
    public async Task<string?> RunAsync(AdminClient admin)
    {
        var topic = (await admin.Cluster.DescribeAsync([topicName])).Require(topicName);
        var (groups, _) = await admin.Groups.DescribeVisibleAsync();
        if (groups.Find(group => group.Group == name) is not { } group)
            return $"No consumer has joined group {name}.";
        var assignment = $"{group.State} {string.Join(' ', group.Members.Select(AssignmentOf))}";
        if (assignment != _stableSince.Assignment)
            _stableSince = (assignment, Stopwatch.GetTimestamp());
        if (group.Members.Count < memberCount)
            return $"Group {name} has too few members: {group.Members.Count} of {memberCount}.";
        if (group.State != "Stable")
            return $"Group {name} is in the state {group.State}.";

        var commits = (await admin.Commits.OfAsync([group]))[0];
        foreach (var partition in topic.Ids)
        {
            if (OwnerOf(partition, group) is not { } owner)
                return $"No member of group {name} has {partition}.";
            if (commits.TryGetValue(partition, out var commit) && commit.Offset >= 0)
                continue;
            if (group.IsQueue)
                return $"Group {name} has no start offset in {partition}.";
            // A fetch names no group, and many clients keep their default id. So all consumers with this id must fetch.
            var namesakes = groups.FindAll(other => !other.IsQueue && OwnerOf(partition, other)?.ClientId == owner.ClientId);
            var fetching = nodes
                .SelectMany(node => node.Machine.Fetches.Values)
                .Count(fetches => fetches.HasFetched(owner.ClientId, partition, topic.Id, _stableSince.Timestamp));
            if (fetching < namesakes.Count)
                return $"The client {owner.ClientId} of group {string.Join(" or ", namesakes.Select(other => other.Group))} "
                    + $"has {partition}, but does not fetch it. A consumer must poll during this wait.";
        }

        return null;
    }

    private static string AssignmentOf(MemberInfo member) => $"{member.MemberId}={string.Join(',', member.Partitions ?? [])}";

    private static MemberInfo? OwnerOf(TopicPartition partition, GroupDescription group) =>
        group.Members.FirstOrDefault(member => member.Partitions?.Contains(partition) is true);
}
