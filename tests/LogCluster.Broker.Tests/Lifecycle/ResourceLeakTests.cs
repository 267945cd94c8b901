using System.Text;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>
/// Creates, uses and deletes every kind of resource under new names, and checks that no collection of the node grows. To add a kind, add a
/// row to <see cref="Kinds"/>.
/// </summary>
[Trait("Category", "Slow")]
public sealed class ResourceLeakTests
{
    private const int CyclesPerRound = 16;

    /// <summary>Each kind, with the name prefixes of the record types that store it, and its life cycle.</summary>
    private static readonly Dictionary<string, (string[] Records, Action<MessageBroker, string> Cycle)> Kinds = new(StringComparer.Ordinal)
    {
        ["topic"] = (["TopicRecord", "RemoveTopic", "PartitionRecord", "PartitionChange", "ConfigRecord"], Topic()),
        ["durable topic"] = ([], Topic(("flush.policy", "group"))),
        ["compacted topic"] = ([], Topic(("cleanup.policy", "compact"), ("segment.ms", "1000"))),
        ["tiered topic"] = (["RemoteLog", "RemotePartition"], Topic(("remote.storage.enable", "true"), ("segment.ms", "1000"))),
        ["exchange topic"] = ([], Topic(("exchange.type", "fanout"), ("exchange.bindings", Worker.Topic))),
        ["classic group"] = (["GroupMetadata", "OffsetCommit", "LegacyOffsetCommit", "OffsetChange", "FirstRead"], ClassicGroup),
        ["consumer group"] = (["ConsumerGroup"], ConsumerGroup),
        ["streams group"] = (["StreamsGroup"], StreamsGroup),
        ["share group"] = (["ShareGroup", "ShareSnapshot", "ShareUpdate"], ShareGroup),
        ["RocketMQ group"] = ([], InNamespace(RocketMqGroup)),
        ["RocketMQ exchange"] = ([], InNamespace(RocketMqExchange)),
        ["transactional id"] = (["TransactionLog"], (node, name) => node.Use(connection => connection.InitAsync(name))),
        ["ACL"] = (["AccessControlEntry", "RemoveAccessControlEntry"], AccessRule),
        ["quota"] = (["ClientQuota"], Quota),
        ["delegation token"] = (["DelegationToken", "RemoveDelegationToken"], Token),
        ["user"] = (
            ["UserScram", "RemoveUserScram", "NoOp"],
            Managed("users", """{"password":"secret","tags":"a","limits":{"max-channels":1}}""")
        ),
        ["virtual host"] = ([], Managed("vhosts", """{"limits":{"max-queues":1}}""")),
        ["global parameter"] = ([], Managed("global-parameters", """{"value":1}""")),
        ["operator policy"] = ([], Managed("operator-policies/%2F", """{"pattern":".*","definition":{"max-length":1}}""")),
        ["policy"] = (["PolicyRecord"], Managed("policies/%2F", """{"pattern":".*","definition":{"max-length":1}}""")),
        ["exchange"] = (["ExchangeRecord"], Managed("exchanges/%2F", """{"type":"topic"}""")),
        ["delayed exchange"] = ([], Managed("exchanges/%2F", """{"type":"x-delayed-message","arguments":{"x-delayed-type":"topic"}}""")),
        ["durable queue"] = (["QueueRecord", "BindingRecord"], Queue(isExclusive: false)),
        ["exclusive queue"] = ([], Queue(isExclusive: true)),
        ["durable subscription"] = ([], Subscription(isDurable: true, "topic")),
        ["shared subscription"] = ([], Subscription(isDurable: false, "topic", "shared")),
        ["dead-letter queue of a subscription"] = ([], PoisonedSubscription),
        ["expiring queue with a delayed message"] = ([], ExpiringQueue),
        ["schema subject"] = ([], Subject),
    };

    /// <summary>The name prefixes of record types that describe the cluster itself, and nothing that clients create.</summary>
    private static readonly string[] ClusterRecords = (
        "AbortTransaction BeginTransaction EndTransaction BrokerRegistration ClearElr FeatureLevel FenceBroker UnfenceBroker "
        + "ProducerIds RegisterBroker RegisterController UnregisterBroker UnregisterController ZkMigration "
        + "KRaftVersion SnapshotHeader SnapshotFooter Voters"
    ).Split(' ');

    /// <summary>Collections that grow by design.</summary>
    private static readonly string[] Retained =
    [
        // Grows with time, up to three hours.
        "TrafficHistory._periods",
        // A schema id must never be reused. These entries count in the memory budget for schemas.
        "StateBuilder._retired",
        "RegistryState.<Retired>k__BackingField",
        // A deleted tiered partition leaves a marker, so that a segment whose upload finishes late is still deleted.
        "Shard._partitions",
        "MaterializedView`1._published",
        // The end offsets of the last thousand deleted topics, for their successors.
        "DeletedTopicImage.<Topics>k__BackingField",
        "DeletedTopic.<EndOffsets>k__BackingField",
    ];

    internal static IEnumerable<string> AllKinds => Kinds.Keys;

    public static TheoryData<string> KindNames => [.. Kinds.Keys];

    [Fact]
    public void Every_stored_record_type_belongs_to_a_tested_kind()
    {
        var prefixes = Kinds.Values.SelectMany(kind => kind.Records).Concat(ClusterRecords).ToList();
        var stored = (
            from assembly in typeof(BrokerNode).Assembly.GetReferencedAssemblies()
            where assembly.FullName.StartsWith("LogCluster", StringComparison.Ordinal)
            from type in System.Reflection.Assembly.Load(assembly).GetTypes()
            where type is { IsClass: true, IsNested: false } && type.IsAssignableTo(typeof(IMessage))
            where type.Name.EndsWith("Record", StringComparison.Ordinal) || type.Name.EndsWith("Key", StringComparison.Ordinal)
            select type.Name
        ).ToList();
        Assert.All(prefixes, prefix => Assert.Contains(stored, name => name.StartsWith(prefix, StringComparison.Ordinal)));
        stored.RemoveAll(name => prefixes.Exists(prefix => name.StartsWith(prefix, StringComparison.Ordinal)));
        Assert.True(stored.Count == 0, $"Add the resources that these records store to {nameof(Kinds)}: {string.Join(", ", stored)}");
    }

    [Theory]
    [MemberData(nameof(KindNames))]
    public void A_deleted_resource_leaves_nothing_in_memory(string kind)
    {
        using var node = new MessageBroker([
            .. AclRequests.WithLogins,
            ("logcluster.remote.log.storage.url", "s3://bucket/prefix"),
            ("remote.log.manager.task.interval.ms", "1000"),
            ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
            ("logcluster.metrics.groups.max", "2"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            RegistryCalls.On,
            RocketMqRequests.SignedListener,
            ("amqp.listeners", $"SASL_PLAINTEXT://:{AmqpClient.Port}"),
            ("delegation.token.secret.key", "secret"),
            ("log.initial.task.delay.ms", "0"),
            ("logcluster.metrics.topics.max", "2"),
            ("offsets.topic.num.partitions", "1"),
            ("offsets.retention.minutes", "1"),
            ("offsets.retention.check.interval.ms", "10000"),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("transactional.id.expiration.ms", "10000"),
            ("transaction.remove.expired.transaction.cleanup.interval.ms", "10000"),
            ("producer.id.expiration.ms", "10000"),
            ("producer.id.expiration.check.interval.ms", "10000"),
        ])
        {
            User = "admin",
        };
        node.Create(Worker.Topic);
        var (before, after) = (RunRound(0), RunRound(1));
        var grown = after
            .ExceptBy(Retained, collection => collection.Key, StringComparer.Ordinal)
            .Where(collection => collection.Value - before.GetValueOrDefault(collection.Key) > CyclesPerRound / 2)
            .Select(collection => $"{collection.Key}: from {before.GetValueOrDefault(collection.Key)} to {collection.Value}")
            .ToList();
        Assert.True(grown.Count == 0, string.Join('\n', grown));

        Dictionary<string, int> RunRound(int round)
        {
            for (var cycle = 0; cycle < CyclesPerRound; cycle++)
            {
                Kinds[kind].Cycle(node, $"name-{round}-{cycle}");
                node.Disconnect();
            }

            // The producer of an idle RocketMQ sender expires within twenty minutes.
            node.Wait(kind.StartsWith("RocketMQ", StringComparison.Ordinal) ? 1_300 : 400);
            return CollectionCensus.Of(node.Broker.Node);
        }
    }

    private static Action<MessageBroker, string> Topic(params (string Key, string? Value)[] settings) =>
        (node, name) =>
        {
            node.Create(name, settings);
            for (var segment = 0; segment < 2; segment++)
            {
                node.Produce(name, new TextRecord("key", "value"));
                node.Wait(2);
            }

            Assert.Equal(ErrorCode.None, node.Call(new DeleteTopicsRequest { TopicNames = [name] }, 5).Responses[0].ErrorCode);
        };

    private static Action<MessageBroker, string> Queue(bool isExclusive) =>
        (node, name) =>
            node.Broker.Run(async () =>
            {
                var channel = await node.Broker.OpenAmqpAsync(new("admin", "p"));
                await channel.DeclareAsync(name, new() { ["x-message-ttl"] = 3_600_000 }, isExclusive);
                await channel.BindAsync(name, "amq.topic", $"{name}.#");
                Assert.True(await channel.PublishAsync("amq.topic", name, "job"));
                await channel.ConsumeAsync(name);
                channel.Ack(await channel.NextAsync());
                await channel.CallAsync("queue.delete", name);
                await channel.Client.CloseAsync();
            });

    private static Action<MessageBroker, string> Subscription(bool isDurable, params string[] capabilities) =>
        (node, name) =>
            node.Broker.Run(async () =>
            {
                var client = await node.Broker.OpenAmqp10Async(new("admin", "p"), clientId: name);
                var link = await client.AttachAsync(
                    Amqp10Client.JmsSource(name, "n = 1", isDurable: isDurable, capabilities: capabilities)
                );
                await (await client.SenderAsync($"/exchanges/amq.topic/{name}")).SendNumbersAsync(2);
                Assert.Equal(["1"], await link.TakeAsync());
                await link.DetachAsync();
                await client.CloseAsync();
            });

    private static void PoisonedSubscription(MessageBroker node, string name) =>
        node.Broker.Run(async () =>
        {
            var client = await node.Broker.OpenAmqp10Async(new("admin", "p"), clientId: name);
            var link = await client.AttachAsync(Amqp10Client.JmsSource(name, isDurable: true, capabilities: "topic"), name: "audit");
            await (await client.SenderAsync($"/exchanges/amq.topic/{name}")).SendAsync("poison");
            link.Grant(1);
            link.Settle(await link.NextAsync(), Descriptor.Rejected);
            await link.DetachAsync();
            await client.CloseAsync();
            var channel = await node.Broker.OpenAmqpAsync(new("admin", "p"));
            Assert.Equal(["poison"], await channel.DrainAsync($"amq.sub.{name}.audit.DLQ"));
            await channel.Client.CloseAsync();
        });

    private static void ExpiringQueue(MessageBroker node, string name) =>
        node.Broker.Run(async () =>
        {
            var channel = await node.Broker.OpenAmqpAsync(new("admin", "p"));
            var client = await node.Broker.OpenAmqp10Async(new("admin", "p"));
            var sender = await client.SenderAsync(await channel.DeclareAsync(name, new() { ["x-expires"] = 10_000 }));
            await sender.SendAsync("later", node.Broker.ClientTime.DeliveryDelayOf(seconds: 30));
            await client.CloseAsync();
            await channel.Client.CloseAsync();
        });

    private static Action<MessageBroker, string> Managed(string path, string json) =>
        (node, name) =>
        {
            foreach (var method in (string[])["PUT", "DELETE"])
            {
                var request = new ManagementRequest(new(Principal.User("admin"), "10.0.0.1"), method, $"{path}/{name}")
                {
                    ReadBodyAsync = () => Task.FromResult<ReadOnlyMemory<byte>>(Encoding.UTF8.GetBytes(json)),
                };
                var response = ManagementResponse.Missing;
                node.Broker.Run(() => node.Broker.Machine.Run(async () => response = await node.Broker.Node.ManageAmqpAsync(request)));
                Assert.True(response.Status < 300, Encoding.UTF8.GetString(response.Body.Span));
            }
        };

    private static void ClassicGroup(MessageBroker node, string name)
    {
        Commit(node, name);
        var member = node.Use(connection => connection.JoinAloneAsync(name));
        node.Call(new LeaveGroupRequest { GroupId = name, MemberId = member.MemberId }, 0);
        DeleteGroup(node, name);
    }

    private static void ConsumerGroup(MessageBroker node, string name)
    {
        Commit(node, name);
        var join = new ConsumerGroupHeartbeatRequest
        {
            GroupId = name,
            MemberId = name,
            RebalanceTimeoutMs = 10_000,
            SubscribedTopicRegex = $"{Worker.Topic}|{name}",
            TopicPartitions = [],
        };
        Assert.Equal(ErrorCode.None, node.Call(join, 1).ErrorCode);
        node.Call(
            new ConsumerGroupHeartbeatRequest
            {
                GroupId = name,
                MemberId = name,
                MemberEpoch = -1,
            },
            1
        );
        DeleteGroup(node, name);
    }

    private static void StreamsGroup(MessageBroker node, string name)
    {
        Commit(node, name);
        var join = new StreamsGroupHeartbeatRequest
        {
            GroupId = name,
            MemberId = name,
            ProcessId = name,
            RebalanceTimeoutMs = 10_000,
            Topology = new() { Subtopologies = [new() { SubtopologyId = "0", SourceTopics = [Worker.Topic] }] },
            ActiveTasks = [],
            StandbyTasks = [],
            WarmupTasks = [],
        };
        Assert.Equal(ErrorCode.None, node.Call(join, 0).ErrorCode);
        node.Call(
            new StreamsGroupHeartbeatRequest
            {
                GroupId = name,
                MemberId = name,
                MemberEpoch = -1,
            },
            0
        );
        DeleteGroup(node, name);
    }

    private static void ShareGroup(MessageBroker node, string name)
    {
        var worker = new Worker(node, name, name);
        worker.Fetch();
        node.Produce(Worker.Topic, new TextRecord("key", "value"));
        Assert.NotEmpty(worker.Fetch());
        worker.Heartbeat(epoch: -1);
        DeleteGroup(node, name);
    }

    /// <summary>Uses one tenant for all cycles, because a memory pool caches the shares of up to 4,096 idle tenants.</summary>
    private static Action<MessageBroker, string> InNamespace(Action<MessageBroker, string> cycle) =>
        (node, name) => cycle(node, $"shop%{name}");

    private static void RocketMqGroup(MessageBroker node, string name)
    {
        Run(node, async connection =>
        {
            using var client = await node.Broker.OpenRocketMqAsync(name, "admin");
            await client.FailAsync(name, name, 1, 18, -1);
            await client.HeartbeatAsync(name, name).ExpectAsync();
            Assert.True(await client.TryLockAsync(name, name));
            await client.PullAsync(name, $"%RETRY%{name}", 0, "suspendTimeoutMillis=5000").ExpectAsync();
            await client.CallAsync(client.LockRequestOf(RequestCode.UnlockQueues, name, name)).ExpectAsync();
            foreach (var suffix in (string[])["", ".rmq.retry", ".rmq.dlq"])
                await connection.DeleteTopicAsync(Names.KafkaTopic(name) + suffix);
        });
        node.Wait(2);
        DeleteGroup(node, Names.KafkaGroup(name));
    }

    private static void RocketMqExchange(MessageBroker node, string name) => Run(node, async connection =>
        {
            using var client = await node.Broker.OpenRocketMqAsync(name, "admin");
            await client.EndAsync(await client.SendAsync(name, "decided", "TRAN_MSG=true"), commits: true).ExpectAsync();
            foreach (var properties in (string[])["DELAY=1", "DELAY=18", $"TRAN_MSG=true PGROUP={name} CHECK_IMMUNITY_TIME_IN_SECONDS=1"])
                await client.SendAsync(name, "m", properties);
            await node.Broker.Delay(TimeSpan.FromSeconds(2));
            Assert.NotEmpty(client.Pushed);
            await connection.DeleteTopicAsync(Names.KafkaTopic(name));
        });

    private static void Commit(MessageBroker node, string group) => Run(node, async connection =>
        {
            await connection.FindCoordinatorAsync(group);
            await connection.CommitAsync(group, Worker.Topic, (0, 0));
        });

    private static void DeleteGroup(MessageBroker node, string name) =>
        Assert.Equal(ErrorCode.None, node.Call(new DeleteGroupsRequest { GroupsNames = [name] }, 2).Results[0].ErrorCode);

    private static void AccessRule(MessageBroker node, string name)
    {
        var acl = AclRequests.Allow(AclOperation.Read, Resource.Topic(name), name);
        node.Grant(acl);
        node.Revoke(acl);
    }

    private static void Quota(MessageBroker node, string name)
    {
        var request = AclRequests.QuotaOfUser(name, "producer_byte_rate", 1_000);
        Assert.Equal(ErrorCode.None, node.Call(request, 1).Entries[0].ErrorCode);
        request.Entries[0].Ops[0].Remove = true;
        Assert.Equal(ErrorCode.None, node.Call(request, 1).Entries[0].ErrorCode);
    }

    private static void Token(MessageBroker node, string name)
    {
        var token = node.Call(new CreateDelegationTokenRequest { OwnerPrincipalType = "User", OwnerPrincipalName = name }, 3);
        Assert.Equal(
            ErrorCode.None,
            node.Call(new ExpireDelegationTokenRequest { Hmac = token.Hmac, ExpiryTimePeriodMs = -1 }, 2).ErrorCode
        );
    }

    private static void Subject(MessageBroker node, string name) => Run(node, async connection =>
        {
            await connection.ExpectAsync(
                "'id':",
                $"POST /subjects/{name}/versions",
                RegistryCalls.Body($"{{'type':'record','name':'{name.Replace('-', '_')}','fields':[]}}")
            );
            await connection.ExpectAsync("[1]", $"DELETE /subjects/{name}");
            await connection.ExpectAsync("[1]", $"DELETE /subjects/{name}?permanent=true");
        });

    private static void Run(MessageBroker node, Func<TestConnection, Task> calls) =>
        node.Broker.Run(async connection =>
        {
            await connection.LogInAsync("admin");
            await calls(connection);
        });
}
