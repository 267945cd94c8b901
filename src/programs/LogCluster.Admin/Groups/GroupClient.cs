using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Groups;

/// <summary>Lists, describes and deletes groups.</summary>
public sealed class GroupClient(Cluster cluster, CommitClient commitClient)
{
    /// <summary>
    /// Lists all groups by querying every broker, because each knows only the groups that it coordinates. Omits the groups of unavailable
    /// coordinators, and notes the gap.
    /// </summary>
    public async Task<IReadOnlyList<GroupInfo>> ListAsync()
    {
        var groups = await new CoordinatorListing(cluster, CoordinatorKind.Group).ListAsync(ListOrNoteGapAsync);
        return [.. groups.DistinctBy(group => group.Group, StringComparer.Ordinal).OrderBy(group => group.Group, StringComparer.Ordinal)];
    }

    /// <summary>
    /// Describes the named groups in input order, or all groups if none is named, with one request per coordinator. If a coordinator is
    /// unavailable, reads a replica and records the gap. Throws <see cref="AdminException"/> for an unknown group. Unless exactly one group
    /// is named, groups of an unsupported type are omitted and recorded as gaps.
    /// </summary>
    public async Task<List<GroupDescription>> DescribeManyAsync(IReadOnlyList<string> names, CancellationToken cancellation)
    {
        if (names is [var only])
            return [await DescribeOrCopyAsync(only, cancellation)];
        if (names.Count == 0)
            names = [.. (await ListAsync()).Select(group => group.Group)];
        var found = await cluster.Coordinators.TryForEachAsync(names, DescribeBatchAsync);
        var groups = new List<GroupDescription?>();
        foreach (var name in names)
            groups.Add(found.GetValueOrDefault(name) ?? await IfServedAsync(name, DescribeOrCopyAsync(name, cancellation)!));
        return [.. groups.OfType<GroupDescription>()];
    }

    /// <summary>
    /// Describes the named groups, skipping any that do not exist. Groups of a type that their coordinator does not support are omitted and
    /// recorded as gaps. Throws if a group has no coordinator.
    /// </summary>
    public async Task<List<GroupDescription>> FindManyAsync(IReadOnlyList<string> names)
    {
        var found = await cluster.Coordinators.TryForEachAsync(names, DescribeBatchAsync);
        var groups = new List<GroupDescription?>();
        foreach (var name in names)
            groups.Add(found.GetValueOrDefault(name) ?? await IfServedAsync(name, FindAsync(name)));
        return [.. groups.OfType<GroupDescription>()];
    }

    /// <summary>Awaits a description, and returns null if the group's type is not served, so that other groups still appear.</summary>
    private async Task<GroupDescription?> IfServedAsync(string group, Task<GroupDescription?> description)
    {
        try
        {
            return await description;
        }
        catch (AdminException e) when (e.Error == ErrorCode.UnsupportedVersion)
        {
            cluster.Gaps.AddOffline(new(OfflineKind.UnservedGroup, group));
            return null;
        }
    }

    /// <summary>Describes all groups, and counts those omitted for lack of permission or a coordinator.</summary>
    public async Task<(List<GroupDescription> Groups, int OmittedCount)> DescribeVisibleAsync() =>
        await DescribeVisibleAsync([.. (await ListAsync()).Select(group => group.Group)]);

    /// <summary>Describes the named groups, and counts those omitted for lack of permission or a coordinator.</summary>
    internal async Task<(List<GroupDescription> Groups, int OmittedCount)> DescribeVisibleAsync(List<string> names)
    {
        var found = await cluster.Coordinators.TryForEachAsync(names, DescribeBatchAsync);
        var groups = new List<GroupDescription?>();
        foreach (var name in names)
        {
            try
            {
                groups.Add(found.GetValueOrDefault(name) ?? await FindAsync(name));
            }
            catch (AdminException)
            {
                // The result counts this group as omitted.
            }
        }

        return ([.. groups.OfType<GroupDescription>()], names.Count - groups.Count);
    }

    private async Task<Dictionary<string, GroupDescription>> DescribeBatchAsync(BrokerConnection coordinator, List<string> names) =>
        (await DescribeOnAsync(coordinator, names)).Found;

    /// <summary>
    /// Describes groups on one coordinator. Omits groups that do not exist or have an error, and returns one of the errors.
    /// </summary>
    private async Task<(ErrorCode Error, Dictionary<string, GroupDescription> Found)> DescribeOnAsync(
        BrokerConnection coordinator,
        List<string> names
    )
    {
        using var response = await coordinator.SendAsync(new DescribeGroupsRequest { Groups = names });
        var (error, found) = (ErrorCode.None, new Dictionary<string, GroupDescription>(StringComparer.Ordinal));
        var notClassic = new HashSet<string>(StringComparer.Ordinal);
        foreach (var group in response.Body.Groups)
        {
            // Before version 6 an unknown group is described as dead.
            if (group.ErrorCode == ErrorCode.None && (group.GroupState != "Dead" || group.Members.Count > 0))
                found[group.GroupId] = group.ProtocolData == ConsumerProtocol.RocketMq ? FromRocketMq(group) : From(group);
            else if (group.ErrorCode is ErrorCode.None or ErrorCode.GroupIdNotFound)
                notClassic.Add(group.GroupId);
            else
                error = group.ErrorCode;
        }

        var listed = notClassic.Count == 0 ? [] : (await TryListAsync(coordinator, NodeId.None))?.Items;
        if (listed is null)
        {
            // A gateway cannot list groups while any offsets partition is offline.
            foreach (var group in await ModernGroups.FindAsync(coordinator, [.. notClassic]))
                found[group.Group] = group;
            return (notClassic.All(found.ContainsKey) ? error : ErrorCode.CoordinatorNotAvailable, found);
        }

        foreach (
            var ofType in listed
                .Where(group => notClassic.Contains(group.Group))
                .GroupBy(group => group.Type, group => group.Group, StringComparer.Ordinal)
        )
        {
            foreach (var (code, other) in await ModernGroups.DescribeAsync(coordinator, ofType.Key, [.. ofType]))
            {
                if (code == ErrorCode.None)
                    found[other.Group] = other;
                // The group has just changed its type or was deleted, so the caller has to retry.
                else
                    error = code == ErrorCode.GroupIdNotFound ? ErrorCode.CoordinatorLoadInProgress : code;
            }
        }
        return (error, found);
    }

    private async Task<GroupDescription> DescribeOrCopyAsync(string group, CancellationToken cancellation)
    {
        try
        {
            return await DescribeAsync(group);
        }
        catch (NoCoordinatorException e) when (e.Lost is { Replicas.Count: > 0 })
        {
            var replica = new NodeId(e.Lost.Replicas[0]);
            var offsets = await commitClient.ReadFromReplicaAsync(replica, e.Lost.Partition, group, cancellation);
            if (offsets.Count == 0)
                throw;
            cluster.Gaps.Add(new GroupReadFromReplica(group, replica, e));
            return new GroupDescription(group, "NoCoordinator", "", "", []) { CopiedOffsets = offsets };
        }
    }

    private async Task<BrokerListing<GroupInfo>> ListOrNoteGapAsync(BrokerConnection connection, NodeId coordinator)
    {
        if (await TryListAsync(connection, coordinator) is { } listing)
            return listing;
        cluster.Gaps.AddOffline(new(OfflineKind.GroupCoordinator, $"broker {coordinator}"));
        return new([], Partitions: null);
    }

    /// <summary>Lists the groups of one broker; null if its coordinator is unavailable.</summary>
    private async Task<BrokerListing<GroupInfo>?> TryListAsync(BrokerConnection connection, NodeId coordinator)
    {
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        while (true)
        {
            using var response = await connection.SendAsync(new ListGroupsRequest { WantsOwnTypes = true, WantsPartitions = true });
            if (response.Body.ErrorCode == ErrorCode.CoordinatorLoadInProgress && !delay.IsOver)
            {
                await delay.WaitAsync();
                continue;
            }

            if (response.Body.ErrorCode == ErrorCode.CoordinatorNotAvailable)
                return null;
            response.Body.ErrorCode.ThrowIfError($"Groups of broker {coordinator}");
            var groups = response.Body.Groups.ConvertAll(group => new GroupInfo(
                group.GroupId,
                group.ProtocolType,
                group.GroupState,
                group.GroupType,
                coordinator
            )
            {
                UsedAtMs = group.UsedAtMs,
                LossRank = group.LossRank,
            });
            return new(groups, response.Body.ListedPartitions);
        }
    }

    /// <summary>Returns the state and the members of a group. Throws <see cref="AdminException"/> when the group does not exist.</summary>
    public async Task<GroupDescription> DescribeAsync(string group)
    {
        if (await FindAsync(group) is { } found)
            return found;
        throw new AdminException($"Group {group}: {ErrorCode.GroupIdNotFound.Describe()}.") { Error = ErrorCode.GroupIdNotFound };
    }

    /// <summary>Describes one group; null if it does not exist.</summary>
    public async Task<GroupDescription?> FindAsync(string group)
    {
        var (error, description) = await cluster.Coordinators.CallAsync<GroupDescription>(group, async coordinator =>
        {
            var (code, found) = await DescribeOnAsync(coordinator, [group]);
            return (code, found.GetValueOrDefault(group));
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
                        group.ProtocolType == ConsumerProtocol.Type
                            ?
                            [
                                .. ConsumerProtocol.ReadAssignment(member.MemberAssignment)?.Partitions().Order()
                                    ?? Enumerable.Empty<TopicPartition>(),
                            ]
                            : null
                    ))
                    .OrderBy(member => member.MemberId, StringComparer.Ordinal),
            ]
        );

    private static GroupDescription FromRocketMq(DescribeGroupsResponse.DescribedGroup group)
    {
        var isBroadcasting = group.Members.Count > 0 && group.Members.TrueForAll(member => DataOf(member) is { IsBroadcasting: true });
        return From(group) with
        {
            Type = ConsumerProtocol.RocketMq,
            Protocol = isBroadcasting ? GroupDescription.Broadcasting : "clustering",
            DifferingSubscriptions = group
                .Members.Select(member => (member.MemberId, Subscriptions: DataOf(member)?.DifferingSubscriptions ?? ""))
                .Where(member => member.Subscriptions.Length > 0)
                .ToLookup(member => member.Subscriptions, member => member.MemberId, StringComparer.Ordinal),
        };

        static RocketMqMemberData? DataOf(DescribeGroupsResponse.DescribedGroupMember member) =>
            VersionPrefix.Decode<RocketMqMemberData>(ConsumerProtocol.ReadAssignment(member.MemberAssignment)?.UserData ?? default);
    }

    public async Task DeleteAsync(string group)
    {
        var (error, _) = await cluster.Coordinators.CallAsync<object>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(new DeleteGroupsRequest { GroupsNames = [group] });
            return (response.Body.Results[0].ErrorCode, null);
        });
        error.ThrowIfError($"Group {group}");
    }
}

/// <summary>A group as its coordinator lists it.</summary>
public sealed record GroupInfo(string Group, string ProtocolType, string State, string Type, NodeId Coordinator)
{
    /// <summary>The time of the last commit or membership change; 0 on Apache Kafka.</summary>
    public long UsedAtMs { get; init; }

    /// <summary>The rank among its coordinator's groups that have no members and have lost records; 0 for others, and on Kafka.</summary>
    public int LossRank { get; init; }
}

/// <summary>State and members of a group.</summary>
public sealed record GroupDescription(string Group, string State, string ProtocolType, string Protocol, IReadOnlyList<MemberInfo> Members)
{
    internal const string Broadcasting = "broadcasting";

    /// <summary>The protocol of the group: classic, consumer (KIP-848), streams (KIP-1071), share (KIP-932) or rocketmq.</summary>
    public string Type { get; init; } = "classic";

    /// <summary>The group epoch, which increases when members or subscriptions change; null for a classic group.</summary>
    public int? Epoch { get; init; }

    /// <summary>The group epoch for which the target assignment was computed; null for a classic group.</summary>
    public int? TargetEpoch { get; init; }

    /// <summary>The committed offsets from a replica, while there is no coordinator; null otherwise.</summary>
    public SortedDictionary<TopicPartition, GroupOffset>? CopiedOffsets { get; init; }

    /// <summary>Whether the group is rebalancing. Members of the newer protocols continue reading during a rebalance.</summary>
    public bool IsRebalancing => GroupSample.IsRebalance(State);

    /// <summary>The topics that the members ask for, which need not exist. Empty for a classic group.</summary>
    public IEnumerable<string> Subscribed => Members.SelectMany(member => member.Topics).Distinct(StringComparer.Ordinal);

    /// <summary>The members that delay a rebalance because they have not yet released their revoked partitions.</summary>
    public IEnumerable<MemberInfo> Awaited =>
        Members.Where(member => member.Target is { } target && member.Partitions!.Except(target).Any());

    public bool IsQueue => Type == "share";

    public bool IsRocketMq => Type == ConsumerProtocol.RocketMq;

    /// <summary>The members of a RocketMQ group by their subscriptions; null or empty unless those differ.</summary>
    internal ILookup<string, string>? DifferingSubscriptions { get; init; }

    /// <summary>Whether each member is a RocketMQ consumer that reads all queues and stores its offsets locally.</summary>
    public bool IsBroadcasting => IsRocketMq && Protocol == Broadcasting;

    /// <summary>Whether the group only stores redrive progress in its offsets, and has no consumers.</summary>
    public bool IsRedriveLedger => Group.StartsWith(GroupSample.RedrivePrefix, StringComparison.Ordinal);

    /// <summary>Creates a sample of the group's members for status evaluation. The caller adds the partition offsets.</summary>
    internal GroupSample ToSample(long atMs) =>
        new(
            Group,
            atMs,
            [
                .. Members.Select(member => new MemberSample(
                    member.MemberId,
                    MemberSample.ClientOf(member.ClientId, member.Host),
                    member.Partitions ?? []
                )),
            ],
            []
        )
        {
            IsRebalancing = IsRebalancing,
        };

    public bool IsActive => Members.Count > 0 || State is not ("Empty" or "Dead");

    /// <summary>
    /// Throws <see cref="AdminException"/> listing the members if the group is active, because they would overwrite an offset change.
    /// </summary>
    public void RequireInactive(AdminFault fault = AdminFault.Other)
    {
        if (IsActive)
            throw new AdminException(
                $"Group {Group} is {State}, so only its members can change its offsets: stop {string.Join(", ", Members)} first.",
                fault
            );
    }
}

/// <summary>A group member and its assignment. <c>Partitions</c> is null if the group is not a consumer group.</summary>
public sealed record MemberInfo(
    string MemberId,
    string? InstanceId,
    string ClientId,
    string Host,
    IReadOnlyList<TopicPartition>? Partitions
)
{
    /// <summary>The member epoch; null in a classic group.</summary>
    public int? Epoch { get; init; }

    /// <summary>The partitions that the member has when the rebalance ends; null where the group has no target assignment.</summary>
    public IReadOnlyList<TopicPartition>? Target { get; init; }

    /// <summary>Whether it speaks the classic protocol in a consumer group.</summary>
    public bool IsClassic { get; init; }

    /// <summary>The topics that the member subscribes to; empty in a classic group.</summary>
    public IReadOnlyList<string> Topics { get; init; } = [];

    /// <summary>The regular expression that the member subscribes to; null or empty without one.</summary>
    public string? Regex { get; init; }

    public override string ToString() => $"{MemberId} ({ClientId} at {Host})";
}
