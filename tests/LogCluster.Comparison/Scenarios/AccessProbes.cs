using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using static LogCluster.Comparison.Scenarios.Requests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// Requests of every API for one name, which is that of a topic, a group and a transactional id. Those for the whole cluster are harmless
/// when they are allowed. The broker's tests use them too, and fail when an API has none.
/// </summary>
internal sealed class AccessProbes(string name, Uuid topicId)
{
    private const string OtherCluster = "another";
    private const int NoNode = 77;
    private const long NoProducer = 987_654;
    private const int TimeoutMs = 5_000;

    public IEnumerable<AccessProbe> All =>
        [.. OfRecords, .. OfGroups, .. OfQueues, .. OfTransactions, .. OfCluster, .. OfUsers, .. OfNodes, .. OfTopics];

    /// <summary>With a topic, these make the name exist.</summary>
    public AccessProbe Commit => Of(9, new OffsetCommitRequest { GroupId = name, Topics = [new() { Name = name, Partitions = [new()] }] });

    public AccessProbe Init => Of(4, new InitProducerIdRequest { TransactionalId = name, TransactionTimeoutMs = 60_000 });

    public AccessProbe Find(sbyte type) =>
        Of(4, new FindCoordinatorRequest { KeyType = type, CoordinatorKeys = [name] }, $"of type {type}");

    private AccessProbe[] OfRecords =>
        [
            Of(12, Produce(name, 0, Batch(1, 1_000))),
            Of(13, Produce("", 0, Batch(1, 1_000)).With(request => request.TopicData[0].TopicId = topicId)),
            Of(12, new FetchRequest { Topics = [new() { Topic = name, Partitions = [new() { PartitionMaxBytes = 1_000 }] }] }),
            Of(16, new FetchRequest { Topics = [new() { TopicId = topicId, Partitions = [new() { PartitionMaxBytes = 1_000 }] }] }),
            Of(
                12,
                new FetchRequest { ReplicaId = NoNode, Topics = [new() { Topic = name, Partitions = [new() { Partition = 9 }] }] },
                "as a replica"
            ),
            Of(9, new ListOffsetsRequest { ReplicaId = -1, Topics = [new() { Name = name, Partitions = [new() { Timestamp = -2 }] }] }),
            Of(4, new OffsetForLeaderEpochRequest { Topics = [new() { Topic = name, Partitions = [new()] }] }),
            Of(0, new DescribeProducersRequest { Topics = [new() { Name = name, PartitionIndexes = [0] }] }),
            Of(2, new DeleteRecordsRequest { Topics = [new() { Name = name, Partitions = [new()] }], TimeoutMs = TimeoutMs }),
        ];

    private AccessProbe[] OfQueues =>
        [
            Of(
                1,
                new ShareGroupHeartbeatRequest
                {
                    GroupId = name,
                    MemberId = "none",
                    MemberEpoch = -1,
                    SubscribedTopicNames = [name],
                }
            ),
            Of(1, new ShareGroupDescribeRequest { GroupIds = [name] }),
            Of(
                2,
                new ShareFetchRequest
                {
                    GroupId = name,
                    MemberId = "none",
                    ShareSessionEpoch = 1,
                }
            ),
            Of(
                2,
                new ShareAcknowledgeRequest
                {
                    GroupId = name,
                    MemberId = "none",
                    ShareSessionEpoch = 1,
                }
            ),
            Of(1, new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = name, Topics = null }] }),
            Of(0, new AlterShareGroupOffsetsRequest { GroupId = name }),
            Of(0, new DeleteShareGroupOffsetsRequest { GroupId = name, Topics = [new() { TopicName = name }] }),
            Of(
                0,
                new InitializeShareGroupStateRequest
                {
                    GroupId = name,
                    Topics = [new() { TopicId = topicId, Partitions = [new() { Partition = -1 }] }],
                }
            ),
            Of(
                0,
                new ReadShareGroupStateRequest
                {
                    GroupId = name,
                    Topics = [new() { TopicId = topicId, Partitions = [new() { Partition = -1 }] }],
                }
            ),
            Of(
                1,
                new WriteShareGroupStateRequest
                {
                    GroupId = name,
                    Topics = [new() { TopicId = topicId, Partitions = [new() { Partition = -1 }] }],
                }
            ),
            Of(
                1,
                new ReadShareGroupStateSummaryRequest
                {
                    GroupId = name,
                    Topics = [new() { TopicId = topicId, Partitions = [new() { Partition = -1 }] }],
                }
            ),
            Of(
                0,
                new DeleteShareGroupStateRequest
                {
                    GroupId = name,
                    Topics = [new() { TopicId = topicId, Partitions = [new() { Partition = -1 }] }],
                }
            ),
        ];

    private AccessProbe[] OfGroups =>
        [
            Find(0),
            Of(
                9,
                new JoinGroupRequest
                {
                    GroupId = name,
                    SessionTimeoutMs = 1,
                    ProtocolType = "consumer",
                }
            ),
            Of(4, new SyncGroupRequest { GroupId = name, MemberId = "none" }),
            Of(4, new HeartbeatRequest { GroupId = name, MemberId = "none" }),
            Of(5, new LeaveGroupRequest { GroupId = name, Members = [new() { MemberId = "none" }] }),
            Commit,
            Of(10, new OffsetCommitRequest { GroupId = name, Topics = [new() { TopicId = topicId, Partitions = [new()] }] }),
            Of(1, new OffsetFetchRequest { GroupId = name, Topics = [new() { Name = name, PartitionIndexes = [0] }] }),
            Of(9, new OffsetFetchRequest { Groups = [new() { GroupId = name, Topics = null }] }),
            Of(
                10,
                new OffsetFetchRequest
                {
                    Groups = [new() { GroupId = name, Topics = [new() { TopicId = topicId, PartitionIndexes = [0] }] }],
                }
            ),
            Of(1, new ConsumerGroupHeartbeatRequest { GroupId = name, SubscribedTopicNames = [name] }),
            Of(1, new ConsumerGroupDescribeRequest { GroupIds = [name] }),
            Of(
                1,
                new StreamsGroupHeartbeatRequest
                {
                    GroupId = name,
                    Topology = new() { Subtopologies = [new() { SourceTopics = [name] }] },
                }
            ),
            Of(1, new StreamsGroupDescribeRequest { GroupIds = [name] }),
            Of(0, new StreamsGroupTopologyDescriptionUpdateRequest { GroupId = name, MemberId = "none" }),
            Of(5, new ListGroupsRequest()),
            Of(6, new DescribeGroupsRequest { Groups = [name], IncludeAuthorizedOperations = true }),
            Of(4, Describe(Group, name, keys: ["none"]), "of a group"),
            Of(1, Alter(Group, name).With(request => request.ValidateOnly = true), "of a group"),
            Of(0, new OffsetDeleteRequest { GroupId = name, Topics = [new() { Name = name, Partitions = [new()] }] }),
            Of(3, new DeleteGroupsRequest { GroupsNames = [name] }),
        ];

    private AccessProbe[] OfTransactions =>
        [
            Find(1),
            Init,
            Of(4, new InitProducerIdRequest { TransactionalId = null }, "idempotent"),
            Of(
                3,
                new AddPartitionsToTxnRequest
                {
                    V3AndBelowTransactionalId = name,
                    V3AndBelowProducerId = NoProducer,
                    V3AndBelowTopics = [new() { Name = name, Partitions = [0] }],
                }
            ),
            Of(
                5,
                new AddPartitionsToTxnRequest
                {
                    Transactions =
                    [
                        new()
                        {
                            TransactionalId = name,
                            ProducerId = NoProducer,
                            Topics = [new() { Name = name, Partitions = [0] }],
                        },
                    ],
                }
            ),
            Of(
                3,
                new AddOffsetsToTxnRequest
                {
                    TransactionalId = name,
                    ProducerId = NoProducer,
                    GroupId = name,
                }
            ),
            Of(
                3,
                new TxnOffsetCommitRequest
                {
                    TransactionalId = name,
                    ProducerId = NoProducer,
                    GroupId = name,
                    Topics = [new() { Name = name, Partitions = [new()] }],
                }
            ),
            Of(
                6,
                new TxnOffsetCommitRequest
                {
                    TransactionalId = name,
                    ProducerId = NoProducer,
                    GroupId = name,
                    Topics = [new() { TopicId = topicId, Partitions = [new()] }],
                }
            ),
            Of(3, new EndTxnRequest { TransactionalId = name, ProducerId = NoProducer }),
            Of(
                1,
                new WriteTxnMarkersRequest
                {
                    Markers = [new() { ProducerId = NoProducer, Topics = [new() { Name = name, PartitionIndexes = [9] }] }],
                }
            ),
            Of(0, new DescribeTransactionsRequest { TransactionalIds = [name] }),
            Of(0, new ListTransactionsRequest()),
        ];

    private AccessProbe[] OfUsers =>
        [
            Of(1, new DescribeClientQuotasRequest()),
            Of(1, new AlterClientQuotasRequest { Entries = [new() { Entity = [new() { EntityType = "user", EntityName = name }] }] }),
            Of(0, new DescribeUserScramCredentialsRequest { Users = [new() { Name = name }] }),
            Of(0, new AlterUserScramCredentialsRequest { Deletions = [new() { Name = name, Mechanism = 1 }] }),
            Of(3, new CreateDelegationTokenRequest { OwnerPrincipalType = "User", OwnerPrincipalName = name }),
            Of(2, new RenewDelegationTokenRequest()),
            Of(2, new ExpireDelegationTokenRequest()),
            Of(3, new DescribeDelegationTokenRequest { Owners = null }),
        ];

    private AccessProbe[] OfCluster =>
        [
            Of(1, new DescribeClusterRequest { IncludeClusterAuthorizedOperations = true }),
            Of(4, Describe(Requests.Broker, "", keys: ["none"]), "of brokers"),
            Of(1, Alter(Requests.Broker, "").With(request => request.ValidateOnly = true), "of brokers"),
            Of(4, Describe(ClientMetrics, name, keys: ["none"]), "of client metrics"),
            Of(0, new ListConfigResourcesRequest()),
            Of(4, new DescribeLogDirsRequest { Topics = [new() { Topic = name, Partitions = [0] }] }),
            Of(2, new AlterReplicaLogDirsRequest { Dirs = [new() { Path = "/none", Topics = [new() { Name = name, Partitions = [0] }] }] }),
            Of(2, new ElectLeadersRequest { TopicPartitions = [new() { Topic = name, Partitions = [0] }] }),
            Of(0, new AlterPartitionReassignmentsRequest { Topics = [new() { Name = name, Partitions = [new() { Replicas = null }] }] }),
            Of(0, new ListPartitionReassignmentsRequest { Topics = [new() { Name = name, PartitionIndexes = [0] }] }),
            Of(2, new UpdateFeaturesRequest { ValidateOnly = true }),
            Of(0, new UnregisterBrokerRequest { BrokerId = NoNode }),
            Of(0, new UnregisterControllerRequest { ControllerId = NoNode }),
            Of(2, new DescribeQuorumRequest { Topics = [new() { TopicName = name, Partitions = [new()] }] }),
            Of(0, new AddRaftVoterRequest { ClusterId = OtherCluster }),
            Of(0, new RemoveRaftVoterRequest { ClusterId = OtherCluster }),
            Of(3, new AclFilter(ResourceType.Topic, Acl.Wildcard, Operation: AclOperation.All).ToRequest()),
            Of(3, new CreateAclsRequest { Creations = [OfNobody.ToCreation()] }),
            Of(3, new DeleteAclsRequest { Filters = [AclFilter.Exactly(OfNobody).ToDeletion()] }),
        ];

    private static AccessProbe[] OfNodes =>
        [
            Of(0, new VoteRequest { ClusterId = OtherCluster }),
            Of(0, new BeginQuorumEpochRequest { ClusterId = OtherCluster }),
            Of(0, new EndQuorumEpochRequest { ClusterId = OtherCluster }),
            Of(0, new FetchSnapshotRequest { ClusterId = OtherCluster }),
            Of(0, new UpdateRaftVoterRequest { ClusterId = OtherCluster }),
            Of(3, new BrokerRegistrationRequest { BrokerId = NoNode, ClusterId = OtherCluster }),
            Of(1, new BrokerHeartbeatRequest { BrokerId = NoNode }),
            Of(0, new ControllerRegistrationRequest { ControllerId = NoNode }),
            Of(3, new AlterPartitionRequest { BrokerId = NoNode }),
            Of(0, new AssignReplicasToDirsRequest { BrokerId = NoNode }),
            Of(0, new AllocateProducerIdsRequest { BrokerId = NoNode }),
            Of(0, new EnvelopeRequest { ClientHostAddress = new byte[4] }),
        ];

    private AccessProbe[] OfTopics =>
        [
            Of(
                10,
                new MetadataRequest
                {
                    Topics = [new() { Name = name }],
                    IncludeTopicAuthorizedOperations = true,
                    IncludeClusterAuthorizedOperations = true,
                }
            ),
            Of(12, new MetadataRequest { Topics = [new() { Name = null, TopicId = topicId }] }, "by id"),
            Of(12, new MetadataRequest { Topics = null }, "of all"),
            Of(0, new DescribeTopicPartitionsRequest { Topics = [new() { Name = name }, new() { Name = $"{name}-missing" }] }),
            Of(0, new DescribeTopicPartitionsRequest(), "of all"),
            Of(4, Describe(Topic, name, keys: ["retention.bytes"])),
            Of(2, Replace(Topic, name)),
            Of(1, Alter(Topic, name, ("segment.ms", Set, "86400000"))),
            Of(
                3,
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = name,
                            Count = 2,
                            Assignments = null,
                        },
                    ],
                    TimeoutMs = TimeoutMs,
                    ValidateOnly = true,
                }
            ),
            Of(6, Create(NewTopic(name), NewTopic($"{name}-new"), NewTopic("foreign")).With(request => request.ValidateOnly = true)),
            Of(12, new MetadataRequest { Topics = [new() { Name = $"{name}-automatic" }] }, "that creates"),
            Of(5, new DeleteTopicsRequest { TopicNames = [$"{name}-missing"], TimeoutMs = TimeoutMs }, "missing"),
            Of(6, new DeleteTopicsRequest { Topics = [new() { Name = null, TopicId = topicId }], TimeoutMs = TimeoutMs }),
            Of(5, new DeleteTopicsRequest { TopicNames = [name], TimeoutMs = TimeoutMs }),
        ];

    private Acl OfNobody =>
        new(ResourceType.Topic, name, PatternType.Literal, "User:nobody", Acl.Wildcard, AclOperation.Read, PermissionType.Allow);

    public static AccessProbe Of<TRequest, TResponse>(short version, IRequest<TRequest, TResponse> request, string label = "")
        where TRequest : class, IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        using var writer = new WireWriter();
        RequestHeader.Write(writer, TRequest.Key, version, correlationId: 1, "probe");
        request.Write(writer, version);
        return new(ApiVersions.Get(TRequest.Key), version, label, writer.WrittenMemory.ToArray(), bytes =>
        {
            var reader = new WireReader(bytes);
            _ = ResponseHeader.Read(ref reader, TRequest.Key, version);
            var response = TResponse.Read(ref reader, version);
            return reader.Failed ? throw new InvalidDataException($"The response to {TRequest.Key} is malformed.") : response;
        });
    }
}

/// <summary>A request with its header, and the reader of its response.</summary>
internal sealed record AccessProbe(ApiInfo Api, short Version, string Label, byte[] Bytes, Func<ReadOnlyMemory<byte>, object> Read)
{
    /// <summary>The same request as a broker forwards it.</summary>
    public AccessProbe Forwarded(Principal user, byte[] address)
    {
        using var principal = new WireWriter();
        VersionPrefix.Write(principal, new DefaultPrincipalData { Type = user.Type, Name = user.Name }, version: 0);
        var envelope = AccessProbes.Of(
            0,
            new EnvelopeRequest
            {
                RequestData = Bytes,
                RequestPrincipal = principal.WrittenMemory,
                ClientHostAddress = address,
            }
        );
        return this with
        {
            Bytes = envelope.Bytes,
            Read = bytes => envelope.Read(bytes) is EnvelopeResponse { ResponseData: { } inner } ? Read(inner) : envelope.Read(bytes),
        };
    }
}
