using System.Globalization;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Consumer;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Groups.RocketMq;
using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Coordinators.Shards;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Replication;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The group coordinator of a node: the groups of the partitions of <c>__consumer_offsets</c> that it leads. Thread-safe. It copies what it
/// needs from a request, so pending commands hold no request memory.
/// </summary>
public sealed class GroupCoordinator(GroupSettings settings, IGroupContext context, TimeProvider time, Random random) : ICoordinator
{
    /// <summary>
    /// The base sequence for this coordinator's batches. Kafka writes the same value, although the batches have no producer id.
    /// </summary>
    private const int BaseSequence = 0;

    /// <summary>
    /// The estimated memory that a consumer, streams or share group member adds. The actual size may be as large as a record.
    /// </summary>
    private const int MemberBytes = 2_000;

    private readonly CoordinatorShards<GroupStateMachine> _shards = new(
        context,
        log => Open(log, settings, context, time),
        machine => machine.Table.Charges?.Clear()
    );

    private OffsetService? _offsets;
    private GroupEviction? _eviction;

    public int PartitionCount
    {
        get => _shards.PartitionCount;
        set => _shards.PartitionCount = value;
    }

    /// <summary>The service that reads the offsets of groups.</summary>
    public OffsetService Offsets =>
        _offsets ?? LazyInitializer.EnsureInitialized(ref _offsets, () => new(_shards, settings, context, time));

    private GroupEviction Eviction =>
        _eviction ?? LazyInitializer.EnsureInitialized(ref _eviction, () => new(_shards, settings, context, time));

    /// <summary>The service that handles consumer group requests (KIP-848).</summary>
    public ConsumerGroupService Consumers => new(this, context);

    /// <summary>The service that handles streams group requests (KIP-1071).</summary>
    public StreamsGroupService Streams => new(this);

    /// <summary>The service that handles the groups of RocketMQ clients.</summary>
    public RocketMqGroupService RocketMq => new(this);

    /// <summary>The service that handles unflushed transactional offsets.</summary>
    public PendingOffsetService PendingOffsets => new(_shards, settings.CommitTimeout);

    /// <summary>The shards that this node leads, exposed for the simulator.</summary>
    internal IEnumerable<Shard<GroupStateMachine>> Shards => _shards.All;

    private static StateMachineHost<GroupStateMachine> Open(
        IReplicatedLog log,
        GroupSettings settings,
        IGroupContext context,
        TimeProvider time
    ) =>
        new(log, new GroupStateMachine(log.TopicPartition.Partition, settings, context), time)
        {
            FailureReport = reason => context.OnFailure(log.TopicPartition.Partition, reason),
            SkipsDamage = true,
            BaseSequence = BaseSequence,
            Rules = settings.HostRules,
        };

    public void Lead(int partition, IReplicatedLog log) => _shards.Lead(partition, log);

    public void Resign(int partition) => _shards.Resign(partition);

    public Task<int?> CountLoadedAsync(int partition) => _shards.CountLoadedAsync(partition, machine => machine.Table.All.Count());

    public Task StopAsync() => _shards.StopAsync();

    /// <summary>Deletes the offsets of deleted topics in every shard of this node.</summary>
    public void OnTopicsDeleted(DeletedTopics topics)
    {
        foreach (var shard in _shards.All)
            _ = DeleteOffsetsOfAsync(topics, shard);
    }

    private async Task DeleteOffsetsOfAsync(DeletedTopics topics, Shard<GroupStateMachine> shard)
    {
        try
        {
            await shard.Host.ExecuteAsync((machine, nextOffset) => machine.DeleteOffsetsOf(topics, nextOffset));
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException or CommandFailedException)
        {
            // The offsets remain until they expire. Their topic id prevents a new topic from using them.
        }
        catch (Exception e)
        {
            context.OnFailure(shard.Log.TopicPartition.Partition, e);
        }
    }

    public async Task<JoinGroupResponse> JoinAsync(
        JoinGroupRequest request,
        short version,
        ClientIdentity client,
        Requester? requester = null
    )
    {
        if (request.GroupId.Length == 0)
            return JoinReplies.Rejected(request.MemberId, ErrorCode.InvalidGroupId);
        if (request.SessionTimeoutMs < settings.SessionTimeoutMinMs || request.SessionTimeoutMs > settings.SessionTimeoutMaxMs)
            return JoinReplies.Rejected(request.MemberId, ErrorCode.InvalidSessionTimeout);
        var join = JoinCommand.From(request, version, client, UniqueId());
        return await AdmitAsync(request.GroupId, admission =>
            _shards.RunAsync(
                request.GroupId,
                machine =>
                    HasRoomForGroup(machine, join.GroupId)
                    && admission.HasMemory(
                        machine,
                        join.GroupId,
                        Joins.AddedBytesOf(join, machine.Table.Find(join.GroupId)?.Group),
                        requester
                    )
                        ? machine.Decide(join.GroupId, (group, decision) => ClassicRequests.Join(group, join, decision), requester)
                        : JoinReplies.Rejected(join.MemberId, ErrorCode.PolicyViolation),
                error => JoinReplies.Rejected(join.MemberId, error),
                timeout: null
            )
        );
    }

    public async Task<SyncGroupResponse> SyncAsync(SyncGroupRequest request)
    {
        if (request.GroupId.Length == 0)
            return new SyncGroupResponse { ErrorCode = ErrorCode.InvalidGroupId };
        var sync = SyncCommand.From(request);
        var assignedBytes = 2 * sync.Assignments.Values.Sum(assignment => (long)assignment.Length);
        return await AdmitAsync(sync.GroupId, admission => _shards.RunAsync(
                sync.GroupId,
                machine =>
                    machine.Table.Find(sync.GroupId) is null || admission.HasMemory(machine, sync.GroupId, assignedBytes, requester: null)
                        ? machine.Decide(sync.GroupId, (group, decision) => ClassicRequests.Sync(group, sync, decision))
                        : new SyncGroupResponse { ErrorCode = ErrorCode.PolicyViolation },
                // The Java consumer throws on COORDINATOR_LOAD_IN_PROGRESS here. A load loses the rebalance anyway.
                error => new SyncGroupResponse
                {
                    ErrorCode = error == ErrorCode.CoordinatorLoadInProgress ? ErrorCode.RebalanceInProgress : error,
                },
                timeout: null
            ));
    }

    public async Task<HeartbeatResponse> HeartbeatAsync(HeartbeatRequest request)
    {
        if (request.GroupId.Length == 0)
            return new HeartbeatResponse { ErrorCode = ErrorCode.InvalidGroupId };
        // While the group is being loaded, its members count as alive. An error would only make them join again.
        return await RunAsync(
            request.GroupId,
            (group, decision) => new HeartbeatResponse { ErrorCode = ClassicRequests.Heartbeat(group, request, decision) },
            error => new HeartbeatResponse { ErrorCode = error == ErrorCode.CoordinatorLoadInProgress ? ErrorCode.None : error }
        );
    }

    public async Task<LeaveGroupResponse> LeaveAsync(LeaveGroupRequest request)
    {
        if (request.GroupId.Length == 0)
            return new LeaveGroupResponse { ErrorCode = ErrorCode.InvalidGroupId };
        return await _shards.RunAsync(
            request.GroupId,
            machine =>
                machine.Decide(request.GroupId, (group, decision) => decision.Reply(ClassicRequests.Leave(group, request, decision))),
            error => new LeaveGroupResponse { ErrorCode = error },
            settings.CommitTimeout
        );
    }

    /// <summary>Handles OffsetCommit. The caller must have resolved both the name and the id of every topic.</summary>
    public Task<OffsetCommitResponse> CommitOffsetsAsync(OffsetCommitRequest request, short version, Requester? requester = null) =>
        AdmitAsync(request.GroupId, admission =>
            _shards.RunAsync(
                request.GroupId,
                machine =>
                    HasRoomForOffsets(
                        machine,
                        request.GroupId,
                        request.Topics.SelectMany(
                            topic => topic.Partitions,
                            (topic, one) => new TopicPartition(topic.Name, one.PartitionIndex)
                        )
                    )
                    && admission.HasMemory(
                        machine,
                        request.GroupId,
                        AddedBytesOf(request, machine.Table.Find(request.GroupId)?.Offsets),
                        requester
                    )
                        ? Commit(machine, request, version, requester)
                        : OffsetCommits.Rejected(request, ErrorCode.PolicyViolation),
                error => OffsetCommits.Rejected(request, error == ErrorCode.RecordListTooLarge ? ErrorCode.InvalidCommitOffsetSize : error),
                settings.CommitTimeout
            )
        );

    private Decision<OffsetCommitResponse> Commit(
        GroupStateMachine machine,
        OffsetCommitRequest request,
        short version,
        Requester? requester
    )
    {
        if (!request.IsReset)
        {
            foreach (var topic in request.Topics)
                Offsets.OnCommitting(machine, request.GroupId, topic.Name);
        }

        return machine.CommitOffsets(request, version, requester);
    }

    /// <summary>
    /// Starts verifying a transactional offset commit. Returns null if the transaction is already open in the group's partition, or another
    /// node leads that partition. Otherwise the transaction coordinator must verify it before <c>CommitOffsetsAsync(TxnOffsetCommitRequest,
    /// short, VerificationGuard?, Func{string, Uuid})</c>.
    /// </summary>
    public VerificationGuard? StartVerification(TxnOffsetCommitRequest request) =>
        _shards.Find(request.GroupId)?.Log.Transactions?.StartVerification(request.ProducerId, request.ProducerEpoch);

    /// <summary>Commits offsets within a transaction. They take effect when the transaction commits (KIP-98).</summary>
    /// <param name="topicIdOf">The current id of a topic. A later topic of the same name does not get its offsets.</param>
    /// <param name="grant">The transaction coordinator's response to an <see cref="OffsetsClaim"/>; null if it was not asked.</param>
    public Task<TxnOffsetCommitResponse> CommitOffsetsAsync(
        TxnOffsetCommitRequest request,
        short version,
        VerificationGuard? verified,
        Func<string, Uuid> topicIdOf,
        OffsetsGrant? grant = null
    )
    {
        var partitions = request.Topics.SelectMany(
            topic => topic.Partitions,
            (topic, one) => new TopicPartition(topic.Name, one.PartitionIndex)
        );
        var bytes = request.Topics.SelectMany(topic => topic.Partitions).Sum(one => CommittedOffset.BytesOf(one.CommittedMetadata));
        return AdmitAsync(request.GroupId, admission => _shards.RunAsync(
                _shards.PartitionOf(request.GroupId),
                (machine, log) =>
                {
                    foreach (var topic in request.Topics)
                        Offsets.OnCommitting(machine, request.GroupId, topic.Name);
                    return machine.CommitOffsets(
                        request,
                        version,
                        HasRoomForOffsets(machine, request.GroupId, partitions)
                        && admission.HasMemory(machine, request.GroupId, bytes, requester: null)
                            ? Verify(log.Transactions)
                            : ErrorCode.PolicyViolation,
                        topicIdOf,
                        grant
                    );
                },
                error =>
                    TransactionalCommits.Rejected(
                        request,
                        error == ErrorCode.RecordListTooLarge ? ErrorCode.InvalidCommitOffsetSize : error
                    ),
                settings.CommitTimeout,
                hasOwnBatch: true
            ));

        // A deposed coordinator may name a transaction that its successor has ended. The next marker would then ignore these offsets.
        ErrorCode Verify(TransactionVerification? transactions) =>
            grant is { IsExempt: true, CoordinatorEpoch: var epoch } && transactions?.IsDeposed(request.ProducerId, epoch) == true
                ? ErrorCode.CoordinatorLoadInProgress
                : transactions?.Verify(request.ProducerId, request.ProducerEpoch, verified) ?? ErrorCode.None;
    }

    /// <summary>
    /// Commits or aborts a transaction in a <c>__consumer_offsets</c> partition. Completes when the transaction's offsets are visible or
    /// discarded.
    /// </summary>
    public Task<ErrorCode> EndTransactionAsync(int partition, TransactionMarker marker) =>
        _shards.RunAsync(
            partition,
            (machine, log) => machine.EndTransaction(marker, log.Transactions?.VerifyMarker(marker) ?? ErrorCode.None),
            error => error,
            settings.CommitTimeout,
            hasOwnBatch: true
        );

    public async Task<OffsetDeleteResponse> DeleteOffsetsAsync(OffsetDeleteRequest request, Requester? requester = null)
    {
        if (request.GroupId.Length == 0)
            return new OffsetDeleteResponse { ErrorCode = ErrorCode.InvalidGroupId };
        return await _shards.RunAsync(
            request.GroupId,
            machine => machine.DeleteOffsets(request, requester),
            error => new OffsetDeleteResponse { ErrorCode = error },
            settings.CommitTimeout
        );
    }

    /// <summary>Deletes each group separately. The results have the order of the request.</summary>
    public async Task<DeleteGroupsResponse> DeleteGroupsAsync(DeleteGroupsRequest request, Requester? requester = null) =>
        new()
        {
            Results = await request
                .GroupsNames.Distinct(StringComparer.Ordinal)
                .Select(id => DeleteGroupAsync(id, requester))
                .InOrderAsync(),
        };

    private Task<DeleteGroupsResponse.DeletableGroupResult> DeleteGroupAsync(string groupId, Requester? requester) =>
        _shards.RunAsync(
            groupId,
            machine => machine.DeleteGroup(groupId, requester),
            error => new DeleteGroupsResponse.DeletableGroupResult { GroupId = groupId, ErrorCode = error },
            settings.CommitTimeout
        );

    public async Task<DescribeGroupsResponse> DescribeGroupsAsync(DescribeGroupsRequest request, short version) =>
        new()
        {
            Groups = await DescribeAsync(
                request.Groups,
                (id, group, _) => GroupDescriptions.Described(id, group, version),
                (id, error) => new() { GroupId = id, ErrorCode = error }
            ),
        };

    /// <summary>
    /// Returns the state, the members and the offsets of a group. Null if the group does not exist, or this node cannot serve it now.
    /// </summary>
    public Task<GroupSummary?> SummarizeAsync(string groupId) =>
        RunAsync(groupId, (group, decision) => group is null ? null : GroupDescriptions.Summary(group, decision), _ => null);

    /// <summary>
    /// Returns a group's recent offset resets and deletions, oldest first, even if the group was deleted. Null if this node cannot serve it
    /// now.
    /// </summary>
    public Task<List<OffsetChangeValue>?> ChangesOfAsync(string groupId) =>
        RunAsync<List<OffsetChangeValue>?>(groupId, (_, decision) => decision.Table.Resets.Of(groupId), _ => null);

    /// <summary>
    /// Describes each group, in the order of the request. A repeated group is described once: its name takes a few bytes of the request,
    /// but its members may take megabytes of the response.
    /// </summary>
    private Task<List<T>> DescribeAsync<T>(
        IEnumerable<string> groupIds,
        Func<string, Group?, GroupDecisionBuilder, T> describe,
        Func<string, ErrorCode, T> reject
    ) =>
        groupIds
            .Distinct(StringComparer.Ordinal)
            .Select(id => RunAsync(id, (group, decision) => describe(id, group, decision), error => reject(id, error)))
            .InOrderAsync();

    /// <summary>Describes groups of one type; those of another type get GROUP_ID_NOT_FOUND.</summary>
    internal Task<List<T>> DescribeAsync<TGroup, T>(
        IEnumerable<string> groupIds,
        string type,
        Func<TGroup, GroupDecisionBuilder, T> describe,
        Func<string, Fault, T> reject
    )
        where TGroup : Group
    {
        return DescribeAsync(
            groupIds,
            (id, found, decision) =>
                found is TGroup group ? describe(group, decision) : Reject(id, GroupDescriptions.NotOfType(id, found, type)),
            (id, error) => Reject(id, new(error, null))
        );

        T Reject(string id, Fault fault) => reject(id, id.Length == 0 ? new(ErrorCode.InvalidGroupId, null) : fault);
    }

    /// <summary>
    /// Runs a group command that writes only through <see cref="GroupDecisionBuilder.Apply"/>. It runs even while the log rejects appends,
    /// so that heartbeats still renew sessions.
    /// </summary>
    /// <param name="creates">The command may create the group, so the limit of its tenant applies: POLICY_VIOLATION.</param>
    /// <param name="grows">The command may make a member larger. Like a creation it needs memory, or gets the same error.</param>
    internal Task<T> RunAsync<T>(
        string groupId,
        Func<Group?, GroupDecisionBuilder, T> command,
        Func<ErrorCode, T> reject,
        Requester? requester = null,
        bool creates = false,
        bool grows = false
    )
    {
        return creates || grows ? AdmitAsync(groupId, Run) : Run(admission: null);

        Task<T> Run(MemoryAdmission? admission) =>
            _shards.RunAsync<T>(
                groupId,
                machine =>
                    (!creates || HasRoomForGroup(machine, groupId))
                    && admission?.HasMemory(machine, groupId, MemberBytes, requester) != false
                        ? machine.Decide(groupId, (group, decision) => decision.Reply(command(group, decision)), requester)
                        : reject(ErrorCode.PolicyViolation),
                reject,
                settings.CommitTimeout,
                mayWrite: false
            );
    }

    /// <summary>
    /// Runs a command like <see cref="RunAsync"/>, if the limits allow those of its members and offsets that are new. The reply waits
    /// until the group's offsets are committed too.
    /// </summary>
    internal Task<T> RunWithinLimitsAsync<T>(
        string groupId,
        IEnumerable<string> members,
        IEnumerable<TopicPartition> offsets,
        Func<Group?, GroupDecisionBuilder, T> command,
        Func<ErrorCode, T> reject,
        Requester? requester = null
    )
    {
        return AdmitAsync(groupId, admission =>
            _shards.RunAsync(groupId, machine => Decide(machine, admission), reject, settings.CommitTimeout, mayWrite: false)
        );

        Decision<T> Decide(GroupStateMachine machine, MemoryAdmission admission)
        {
            var entry = machine.Table.Find(groupId);
            var addedBytes =
                (members.LongCount(id => (entry?.Group as ClassicGroup)?.Find(id) is null) * MemberBytes)
                + (offsets.Count(id => entry?.Offsets.Find(id.Topic, id.Partition) is null) * CommittedOffset.BytesOf(""));
            if (
                addedBytes > 0
                && !(HasRoomForOffsets(machine, groupId, offsets) && admission.HasMemory(machine, groupId, addedBytes, requester))
            )
                return reject(ErrorCode.PolicyViolation);
            var decided = machine.Decide(groupId, (group, decision) => decision.Reply(command(group, decision)), requester);
            return entry?.CommitsEndOffset > decided.DependsOnOffset ? decided with { DependsOnOffset = entry.CommitsEndOffset } : decided;
        }
    }

    /// <summary>Returns whether another node may have become the coordinator of a group unnoticed.</summary>
    internal bool MayBeDeposed(string groupId) => _shards.Find(groupId)?.Log.MayBeDeposed == true;

    /// <summary>Lists the ids of the matching groups in all shards of this node.</summary>
    internal async Task<(ErrorCode Error, List<string> Groups)> ListAsync(Func<GroupEntry, bool> matches)
    {
        var (error, groups, _) = await _shards.ListAsync<string>(
            machine => (ErrorCode.None, machine.Table.All.Where(matches).Select(entry => entry.Id).ToList()),
            settings.CommitTimeout
        );
        return (error, groups);
    }

    /// <summary>
    /// Returns the topics for which group members on this node may cache positions; null if a shard is not ready. RocketMQ consumers are
    /// omitted, because they detect a recreated topic.
    /// </summary>
    public async Task<HashSet<string>?> FindSubscribedTopicsAsync(TimeSpan timeout)
    {
        var (error, topics, _) = await _shards.ListAsync<string>(
            machine =>
            {
                var running = machine.Table.All.Where(entry => entry.Group is { IsEmpty: false } and not ClassicGroup { IsRocketMq: true });
                return (ErrorCode.None, running.SelectMany(RestorePause.SubscriptionOf).Distinct(StringComparer.Ordinal).ToList());
            },
            timeout
        );
        return error == ErrorCode.None ? topics.ToHashSet(StringComparer.Ordinal) : null;
    }

    private bool HasRoomForGroup(GroupStateMachine machine, string groupId) =>
        machine.Table.Find(groupId) is not null || _shards.HasRoom(groupId, LimitKeys.Groups, count: 1, other => other.Table.GroupCounts);

    private Task<T> AdmitAsync<T>(string groupId, Func<MemoryAdmission, Task<T>> run) =>
        new MemoryAdmission(Eviction, context).RunAsync(groupId, run);

    /// <summary>Returns the usage of the group memory pool, after deleting the idle groups that memory pressure allows.</summary>
    public async Task<GroupMemoryReport> DescribeMemoryAsync()
    {
        await Eviction.MakeRoomAsync();
        return new() { UsedBytes = context.Memory?.UsedBytes ?? 0, LimitBytes = context.Memory?.CurrentLimitBytes ?? 0 };
    }

    /// <summary>
    /// Estimates the memory that a commit adds. Shrinking entries count as zero; otherwise repeating one could hide the growth of others.
    /// </summary>
    private static long AddedBytesOf(OffsetCommitRequest request, OffsetTable? offsets)
    {
        var bytes = 0L;
        foreach (var topic in request.Topics)
        {
            foreach (var one in topic.Partitions)
            {
                var formerBytes = offsets?.Find(topic.Name, one.PartitionIndex) is { } former
                    ? CommittedOffset.BytesOf(former.Metadata)
                    : 0;
                bytes += Math.Max(0, CommittedOffset.BytesOf(one.CommittedMetadata) - formerBytes);
            }
        }

        return bytes;
    }

    /// <summary>
    /// Checks a commit against the tenant's group and offset limits. A commit that only updates existing offsets always passes.
    /// </summary>
    private bool HasRoomForOffsets(GroupStateMachine machine, string groupId, IEnumerable<TopicPartition> partitions)
    {
        if (!HasRoomForGroup(machine, groupId))
            return false;
        if (context.LimitFor(groupId, LimitKeys.Offsets) is null)
            return true;
        var offsets = machine.Table.Find(groupId)?.Offsets;
        var newCount = partitions.Where(id => offsets?.Find(id.Topic, id.Partition) is null).Distinct().Count();
        return _shards.HasRoom(groupId, LimitKeys.Offsets, newCount, other => other.Table.OffsetCounts);
    }

    /// <summary>Lists committed offsets in a partition of <c>__consumer_offsets</c>; null if this node cannot serve it now.</summary>
    /// <param name="markerOffset">Selects the groups with a transaction marker at or after this log offset; -1 selects all.</param>
    public Task<ShardPositions?> ListPositionsAsync(int shard, long markerOffset) =>
        _shards.RunAsync(shard, (machine, _) => machine.ListPositions(markerOffset), _ => null, settings.CommitTimeout, mayWrite: false);

    /// <summary>Commits offsets for topics that are being restored. They must fit into one batch.</summary>
    public Task<ErrorCode> RestorePositionsAsync(string groupId, IReadOnlyList<GroupPosition> positions) =>
        _shards.RunAsync(groupId, machine => machine.RestorePositions(groupId, positions), error => error, settings.CommitTimeout);

    /// <summary>Lists or pauses the running subscribers of restored topics in a shard; null if this node cannot serve it now.</summary>
    public Task<SubscriberList?> PauseSubscribersAsync(int shard, PauseSubscribersRequest request) =>
        _shards.RunAsync(
            shard,
            (machine, _) => machine.PauseSubscribers(request),
            _ => null,
            settings.CommitTimeout,
            mayWrite: !request.IsPreview
        );

    /// <summary>Lists the groups of all shards of this node, by id. If one shard is not ready, the whole response is an error.</summary>
    public async Task<ListGroupsResponse> ListGroupsAsync(ListGroupsRequest request)
    {
        var (error, groups, partitions) = await _shards.ListAsync(machine => machine.List(request), settings.CommitTimeout);
        groups.Sort((left, right) => string.CompareOrdinal(left.GroupId, right.GroupId));
        return new ListGroupsResponse
        {
            ErrorCode = error,
            Groups = groups,
            ListedPartitions = request.WantsPartitions ? partitions : null,
        };
    }

    /// <summary>
    /// Generates a version 4 UUID (RFC 9562) in the format of Java clients and brokers, using the node's random number generator.
    /// </summary>
    internal string UniqueId()
    {
        Span<byte> bytes = stackalloc byte[16];
        lock (random)
            random.NextBytes(bytes);
        bytes[6] = (byte)((bytes[6] & 0x0f) | 0x40);
        bytes[8] = (byte)((bytes[8] & 0x3f) | 0x80);
        return new Guid(bytes, bigEndian: true).ToString("D", CultureInfo.InvariantCulture);
    }
}

/// <summary>The sender of a request, as groups store it.</summary>
/// <param name="Host">A slash and the IP address, which is Java's notation for an address without a host name.</param>
public readonly record struct ClientIdentity(string ClientId, string Host);

/// <summary>The sender of a request, for the audit log and the history of offsets.</summary>
/// <param name="Audit">Logs a change in its name, such as "created group/billing". From any thread.</param>
public sealed record Requester(Caller Caller, string ClientId, Action<string> Audit)
{
    public override string ToString() => $"{Excerpt.Of($"{Caller.Principal}")} at {Caller.Host} ({Excerpt.Of(ClientId)})";
}
