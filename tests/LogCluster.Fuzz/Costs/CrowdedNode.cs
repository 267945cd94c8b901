using System.Text;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Fuzz.Nodes;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Fuzz.Costs;

/// <summary>
/// A node on which each thing is large: a topic, a batch, a group of each kind, a transaction, the list of ACLs. A request that makes it
/// repeat its work on one of them stands out. It also gives the values with which requests of one API reach these things.
/// </summary>
internal sealed class CrowdedNode(FuzzedNode process, string api) : IDisposable
{
    public const string Topic = "t0";

    /// <summary>Has every permission.</summary>
    public const string Admin = "admin";

    /// <summary>Has a login, but no permission.</summary>
    public const string Stranger = "stranger";

    /// <summary>The log end offset of the topic's first partition.</summary>
    public const int RecordCount = 10_000;

    public static readonly byte[] SmallBatch = BoundaryValues.Records(new Random(1), isOdd: false);

    private static readonly TcpNetwork Network = new(new TcpNetworkOptions());
    private static readonly List<int> Partitions = [.. Enumerable.Range(0, 100)];

    private long _producerId;

    public FuzzedNode Process => process;

    public Uuid TopicId { get; private set; }

    public static async Task<CrowdedNode> StartAsync(string api)
    {
        var nodes = await FuzzedNode.StartAsync(
            1,
            FuzzedNode.FreePorts(1),
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name=PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.mechanism.inter.broker.protocol=PLAIN",
            "listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
                + $"username={Admin} password=secret user_{Admin}=secret user_{Stranger}=secret;",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            $"super.users=User:{Admin};User:ANONYMOUS",
            "transaction.state.log.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1"
        );
        return new CrowdedNode(nodes[0], api);
    }

    /// <summary>Opens a connection that has authenticated.</summary>
    public async Task<IFrameChannel> ConnectAsync(string user)
    {
        var channel = await Network.ConnectAsync(process.Clients, CancellationToken.None);
        await CallAsync(channel, new SaslHandshakeRequest { Mechanism = "PLAIN" }, 1);
        await CallAsync(channel, new SaslAuthenticateRequest { AuthBytes = Encoding.UTF8.GetBytes($"\0{user}\0secret") }, 2);
        return channel;
    }

    public async Task FillAsync()
    {
        using var admin = await ConnectAsync(Admin);
        var topics = new CreateTopicsRequest
        {
            TimeoutMs = 60_000,
            Topics =
            [
                new()
                {
                    Name = Topic,
                    NumPartitions = Partitions.Count,
                    ReplicationFactor = 1,
                },
            ],
        };
        TopicId = (await CallAsync(admin, topics, 7)).Topics[0].TopicId;
        using var batch = new RecordBatchBuilder();
        for (var i = 0; i < RecordCount; i++)
            batch.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), NullableBytes.Null, new byte[50]);
        await CallAsync(
            admin,
            new ProduceRequest
            {
                Acks = 1,
                TopicData = [new() { Name = Topic, PartitionData = [new() { Records = new(batch.Build().ToArray()) }] }],
            },
            12
        );
        await CallAsync(
            admin,
            new CreateAclsRequest
            {
                Creations = Partitions.ConvertAll(index => new CreateAclsRequest.AclCreation
                {
                    ResourceType = 2,
                    ResourceName = Topic,
                    ResourcePatternType = 3,
                    Principal = $"User:u{index}",
                    Host = "*",
                    Operation = 3,
                    PermissionType = 3,
                }),
            },
            3
        );

        await CallAsync(admin, new FindCoordinatorRequest { KeyType = 1, CoordinatorKeys = ["x0"] }, 6);
        _producerId = (
            await CallAsync(admin, new InitProducerIdRequest { TransactionalId = "x0", TransactionTimeoutMs = 600_000 }, 5)
        ).ProducerId;
        await CallAsync(
            admin,
            new AddPartitionsToTxnRequest
            {
                V3AndBelowTransactionalId = "x0",
                V3AndBelowProducerId = _producerId,
                V3AndBelowTopics = [new() { Name = Topic, Partitions = Partitions }],
            },
            3
        );
        await AddGroupsAsync(admin);
    }

    private static async Task AddGroupsAsync(IFrameChannel admin)
    {
        var text = new string('x', 4_000);
        List<string> topics = [Topic, .. Partitions.Select(index => $"{index}{text[..200]}")];
        await CallAsync(admin, new FindCoordinatorRequest { CoordinatorKeys = ["offsets"] }, 6);
        var offsets = Partitions.ConvertAll(index => new OffsetCommitRequest.OffsetCommitRequestPartition
        {
            PartitionIndex = index,
            CommittedMetadata = text,
        });
        await CallAsync(
            admin,
            new OffsetCommitRequest
            {
                GroupId = "offsets",
                GenerationIdOrMemberEpoch = -1,
                Topics = [new() { Name = Topic, Partitions = offsets }],
            },
            9
        );
        var joined = await CallAsync(
            admin,
            new JoinGroupRequest
            {
                GroupId = "classic",
                SessionTimeoutMs = 600_000,
                RebalanceTimeoutMs = 600_000,
                ProtocolType = "other",
                Protocols = [new() { Name = "any", Metadata = new byte[50_000] }],
            },
            3
        );
        await CallAsync(
            admin,
            new SyncGroupRequest
            {
                GroupId = "classic",
                MemberId = joined.MemberId,
                GenerationId = joined.GenerationId,
            },
            3
        );
        await CallAsync(
            admin,
            new ConsumerGroupHeartbeatRequest
            {
                GroupId = "consumer",
                MemberId = "m",
                RebalanceTimeoutMs = 1_000,
                SubscribedTopicNames = topics,
                TopicPartitions = [],
            },
            1
        );
        await CallAsync(
            admin,
            new ShareGroupHeartbeatRequest
            {
                GroupId = "share",
                MemberId = "m",
                SubscribedTopicNames = topics,
            },
            1
        );
        await CallAsync(
            admin,
            new StreamsGroupHeartbeatRequest
            {
                GroupId = "streams",
                MemberId = "m",
                RebalanceTimeoutMs = 1_000,
                ProcessId = "p",
                ActiveTasks = [],
                StandbyTasks = [],
                WarmupTasks = [],
                ClientTags = [],
                Topology = new() { Subtopologies = [new() { SubtopologyId = "0", SourceTopics = topics }] },
            },
            0
        );
    }

    /// <summary>Repeats the request until it succeeds, because coordinators and leaders take a moment.</summary>
    private static async Task<TResponse> CallAsync<TRequest, TResponse>(
        IFrameChannel channel,
        IRequest<TRequest, TResponse> request,
        short version
    )
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : IMessage<TResponse>
    {
        var bytes = FuzzedConnection.Encode(ApiVersions.Get(TRequest.Key), version, request, "fuzz", 1);
        TResponse response = default!;
        var succeeded = await Wait.IsReachedAsync(
            async () =>
            {
                using var frame = await ExchangeAsync(channel, bytes) ?? throw new IOException($"{TRequest.Key} got no response.");
                var reader = new WireReader(frame.Memory.ToArray());
                ResponseHeader.Read(ref reader, TRequest.Key, version);
                response = TResponse.Read(ref reader, version);
                return SuccessTally.IsGood(response);
            },
            Wait.DefaultTimeout
        );
        return succeeded ? response : throw new IOException($"{TRequest.Key} does not succeed.");
    }

    /// <summary>Sends a request, and completes when the node has responded or closed the connection.</summary>
    public static async Task SendAsync(IFrameChannel channel, byte[] request)
    {
        try
        {
            using var response = await ExchangeAsync(channel, request);
        }
        catch (IOException)
        {
            // The node may refuse a request by closing the connection.
        }
    }

    /// <summary>Sends a request, and returns the frame of its response; null if the node closes the connection.</summary>
    private static async Task<PooledBuffer?> ExchangeAsync(IFrameChannel channel, byte[] request)
    {
        var frame = Frame.Begin();
        frame.WriteRaw(request);
        await channel.SendAsync(frame);
        return await channel.ReceiveAsync();
    }

    /// <summary>True for a field with which most requests would fail early.</summary>
    public bool IsUnusual(string field) =>
        field
            is "GroupInstanceId"
                or "InstanceId"
                or "Assignments"
                or "ForgottenTopicsData"
                or "ServerAssignor"
                or "SubscribedTopicRegex"
                or "TopicPartitions"
                or "ActiveTasks"
                or "StandbyTasks"
                or "WarmupTasks"
                or "SourceTopicRegex"
                or "StateChangelogTopics"
                or "RepartitionSinkTopics"
                or "RepartitionSourceTopics"
                or "CopartitionGroups"
                or "AcknowledgementBatches"
                or "Cursor"
                or "ClusterId"
        || (field, api) is ("TransactionalId", "Produce");

    /// <param name="path">The field, as in <c>.Topics.Name</c>.</param>
    public string Text(string path) =>
        path.Split('.') switch
        {
            [.., "GroupId" or "Groups" or "GroupIds" or "GroupsNames"] => Group,
            [.., "MemberId"] => Group is "offsets" or "classic" ? "" : "m",
            [.., "TransactionalId" or "TransactionalIds" or "V3AndBelowTransactionalId"] => "x0",
            [.., "Configs", "Name"] or [.., "ConfigurationKeys"] => "retention.ms",
            [.., "Value"] => "600000",
            [.., "Principal" or "PrincipalFilter"] => "User:u0",
            [.., "Host" or "HostFilter"] => "*",
            [.., "EntityType"] => "user",
            [.., "Ops", "Key"] => "producer_byte_rate",
            _ => Topic,
        };

    private string Group =>
        api is "DescribeGroups" or "LeaveGroup" or "SyncGroup"
            ? "classic"
            : Array.Find(["consumer", "share", "streams"], kind => api.Contains(kind, StringComparison.OrdinalIgnoreCase)) ?? "offsets";

    public long Number(string field) =>
        field switch
        {
            "ProducerId" or "V3AndBelowProducerId" => _producerId,
            "ReplicaId" or "CurrentLeaderEpoch" or "LastFetchedEpoch" or "GenerationIdOrMemberEpoch" or "RetentionTimeMs" => -1,
            "MemberEpoch" when api == "OffsetFetch" => -1,
            "Acks" or "NumPartitions" or "ReplicationFactor" or "BrokerIds" or "Replicas" or "Mechanism" or "Value" => 1,
            "ResourceType" or "ResourceTypeFilter" or "ResourceTypes" => 2,
            "ResourcePatternType" or "PatternTypeFilter" or "Operation" or "PermissionType" => 3,
            "RebalanceTimeoutMs" or "MaxRecords" or "BatchSize" or "Count" => 200,
            "SessionTimeoutMs" or "TimeoutMs" or "Iterations" or "ResponsePartitionLimit" => 6_000,
            "MaxBytes" or "PartitionMaxBytes" => 1 << 20,
            _ => 0,
        };

    public void Dispose() => process.Dispose();
}
