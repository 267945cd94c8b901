using LogCluster.Cli.Output;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Cli.Client;

/// <summary>Lists, describes and deletes groups.</summary>
internal static class GroupQueries
{
    private const string ConsumerProtocol = "consumer";

    /// <summary>
    /// Asks every broker, because each knows only its own groups. Omits the groups of brokers that do not respond, and notes the gap.
    /// </summary>
    public static async Task<IReadOnlyList<GroupInfo>> ListGroupsAsync(this Cluster cluster)
    {
        var brokers = (await cluster.DescribeAsync([])).Brokers.Values;
        var silent = await cluster.FindSilentAsync();
        var lists = await Task.WhenAll(
            brokers
                .Where(broker => !silent.Contains(broker.Id.Value))
                .Select(async broker => await ListGroupsAsync(cluster, await cluster.ConnectAsync(broker.Id), broker.Id))
        );
        return [.. lists.SelectMany(list => list).OrderBy(group => group.Group, StringComparer.Ordinal)];
    }

    /// <summary>The names that the user typed, or those of all groups.</summary>
    public static async Task<IReadOnlyList<string>> NamedOrAllGroupsAsync(this Cluster cluster, string[] typed) =>
        typed.Length > 0 ? typed : [.. (await cluster.ListGroupsAsync()).Select(group => group.Group)];

    private static async Task<List<GroupInfo>> ListGroupsAsync(Cluster cluster, BrokerConnection connection, NodeId coordinator)
    {
        var delay = new RetryDelay(cluster.Timeout);
        while (true)
        {
            using var response = await connection.SendAsync(new ListGroupsRequest());
            if (response.Body.ErrorCode == ErrorCode.CoordinatorLoadInProgress && await delay.WaitAsync())
                continue;
            // A broker without groups lists nothing.
            if (response.Body.ErrorCode != ErrorCode.CoordinatorNotAvailable)
                response.Body.ErrorCode.ThrowIfError($"Groups of broker {coordinator}");
            return
            [
                .. response.Body.Groups.Select(group => new GroupInfo(
                    group.GroupId,
                    group.ProtocolType,
                    group.GroupState,
                    group.GroupType,
                    coordinator
                )),
            ];
        }
    }

    /// <summary>Fails the command when the group does not exist.</summary>
    public static async Task<GroupDescription> DescribeGroupAsync(this Cluster cluster, string group)
    {
        if (await cluster.FindGroupAsync(group) is { } found)
            return found;
        ErrorCode.GroupIdNotFound.ThrowIfError($"Group {group}");
        throw new LogctlException($"Group {group} does not exist.");
    }

    /// <summary>Null when the group does not exist. A group of another type than classic is described without its members.</summary>
    public static async Task<GroupDescription?> FindGroupAsync(this Cluster cluster, string group)
    {
        var (error, description) = await cluster.OnCoordinatorAsync<GroupDescription>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(new DescribeGroupsRequest { Groups = [group] });
            var described = response.Body.Groups[0];
            if (described.ErrorCode is not (ErrorCode.None or ErrorCode.GroupIdNotFound))
                return (described.ErrorCode, null);
            // Before version 6 an unknown group is described as dead.
            if (described.ErrorCode == ErrorCode.None && (described.GroupState != "Dead" || described.Members.Count > 0))
                return (ErrorCode.None, From(described));
            var other = (await ListGroupsAsync(cluster, coordinator, NodeId.None)).Find(listed => listed.Group == group);
            return (
                ErrorCode.None,
                other is null ? null : new GroupDescription(group, other.State, other.ProtocolType, "", []) { Type = other.Type }
            );
        });
        error.ThrowIfError($"Group {group}");
        return description;
    }

    private static GroupDescription From(DescribeGroupsResponse.DescribedGroup group) =>
        new(
            group.GroupId,
            group.GroupState,
            group.ProtocolType,
            group.ProtocolData,
            [
                .. group
                    .Members.Select(member => new MemberInfo(
                        member.MemberId,
                        member.GroupInstanceId,
                        member.ClientId,
                        member.ClientHost,
                        group.ProtocolType == ConsumerProtocol ? Assignment(member.MemberAssignment) : null
                    ))
                    .OrderBy(member => member.MemberId, StringComparer.Ordinal),
            ]
        );

    private static List<TopicPartition> Assignment(ReadOnlyMemory<byte> bytes)
    {
        if (bytes.IsEmpty)
            return [];
        var reader = new WireReader(bytes);
        var assignment = VersionPrefix.Read<ConsumerProtocolAssignment>(ref reader, out _);
        return reader.Failed
            ? []
            :
            [
                .. assignment
                    .AssignedPartitions.SelectMany(topic =>
                        topic.Partitions.Select(partition => new TopicPartition(topic.Topic, partition))
                    )
                    .Order(),
            ];
    }

    public static async Task DeleteGroupAsync(this Cluster cluster, string group)
    {
        var (error, _) = await cluster.OnCoordinatorAsync<object>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(new DeleteGroupsRequest { GroupsNames = [group] });
            return (response.Body.Results[0].ErrorCode, null);
        });
        error.ThrowIfError($"Group {group}");
    }
}

/// <summary>A group as its coordinator lists it.</summary>
internal sealed record GroupInfo(string Group, string ProtocolType, string State, string Type, NodeId Coordinator);

/// <summary>State and members of a group.</summary>
internal sealed record GroupDescription(string Group, string State, string ProtocolType, string Protocol, IReadOnlyList<MemberInfo> Members)
{
    /// <summary>classic, consumer (KIP-848) or share. logctl knows the members of classic groups only.</summary>
    public string Type { get; init; } = "classic";

    /// <summary>The committed offsets from a replica, while there is no coordinator; null otherwise.</summary>
    public SortedDictionary<TopicPartition, GroupOffset>? CopiedOffsets { get; init; }

    public bool IsActive => Members.Count > 0 || State is not ("Empty" or "Dead");

    /// <summary>Fails the command and names the members, if there are any: they would overwrite the change.</summary>
    public void RequireInactive()
    {
        if (IsActive && Members.Count == 0 && Type != "classic")
            throw new LogctlException(
                $"Group {Group} is of type {Type} and {State}, so only its members can change its offsets: stop them first."
            );
        if (IsActive)
            throw new LogctlException(
                $"Group {Group} is {State}, so only its members can change its offsets: stop {string.Join(", ", Members)} first."
            );
    }
}

/// <summary>A member of a group with its assigned partitions; null if the group is not a consumer group.</summary>
internal sealed record MemberInfo(
    string MemberId,
    string? InstanceId,
    string ClientId,
    string Host,
    IReadOnlyList<TopicPartition>? Partitions
)
{
    public override string ToString() => $"{MemberId} ({ClientId} at {Host})";
}
