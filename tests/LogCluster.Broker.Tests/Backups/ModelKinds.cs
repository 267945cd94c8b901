using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>A kind of resource in <see cref="RestoreModelTests"/>.</summary>
/// <param name="Observe">Returns what clients see. It may consume messages.</param>
/// <param name="Deletions">The ways to lose the resource. Every kind is also lost with its cluster.</param>
internal sealed record ModelKind(
    Func<ModelClient, Task> Create,
    Func<ModelClient, Task<IEnumerable<string>>> Observe,
    params Func<ModelClient, Task>[] Deletions
)
{
    /// <summary>Returns the restores that recover one resource by name; none if it requires a restore of everything.</summary>
    public Func<string, IEnumerable<RestoreRequest>> Restores { get; init; } = _ => [];
}

/// <summary>The kinds of resource that a backup contains, under their names in the resource leak test.</summary>
internal static class ModelKinds
{
    /// <summary>The delay of the messages that become due while their queue is missing.</summary>
    public const int ShortDelaySeconds = 60;

    /// <summary>The delay of the messages that become due after the restore.</summary>
    public const int LongDelaySeconds = 200;

    private const string Jobs = "jobs";
    private const string Parked = "parked";
    private const string Audit = "amq.sub.app.audit";

    /// <summary>The kinds that the backup guide excludes: temporary queues, tokens and transaction state.</summary>
    public static readonly string[] NotBackedUp = ["exclusive queue", "shared subscription", "delegation token", "transactional id"];

    public static readonly Dictionary<string, ModelKind> All = new(StringComparer.Ordinal)
    {
        ["topic"] = Topic(("retention.ms", "123456789")),
        ["durable topic"] = Topic(("flush.policy", "group")),
        ["compacted topic"] = Topic(("cleanup.policy", "compact")),
        ["tiered topic"] = Topic(("remote.storage.enable", "true"), ("segment.ms", "1000")),
        ["exchange topic"] = ExchangeTopic(),
        ["classic group"] = Group("consumption.held", "true"),
        ["consumer group"] = Group("consumer.session.timeout.ms", "50000"),
        ["streams group"] = Group("streams.num.standby.replicas", "1"),
        ["share group"] = ShareGroup(),
        ["RocketMQ group"] = RocketMqGroup(),
        ["RocketMQ exchange"] = RocketMqExchange(),
        ["ACL"] = AccessRule(),
        ["quota"] = Quota(),
        ["user"] = User(),
        ["global parameter"] = Managed("global-parameters/*", "{'value':1}"),
        ["virtual host"] = Queue((client, _) => client.ManageAsync("PUT", "vhost-limits/*/max-queues", "{'value':9}")),
        ["operator policy"] = Queue(
            (client, _) => client.ManageAsync("PUT", "operator-policies/*/cap", "{'pattern':'jobs','definition':{'max-length':99}}")
        ),
        ["policy"] = Queue(AddDeadLetterPolicyAsync),
        ["exchange"] = Queue(AddExchangeChainAsync),
        ["delayed exchange"] = Queue(AddDelayedExchangeAsync),
        ["durable queue"] = Queue((_, channel) => channel.BindAsync(Jobs, "amq.fanout")),
        ["expiring queue with a delayed message"] = Queue((client, _) => AddDeliveryDelaysAsync(client)),
        ["durable subscription"] = Subscription(Audit),
        ["dead-letter queue of a subscription"] = Subscription($"{Audit}.DLQ"),
        ["schema subject"] = new(
            client => client.Kafka.ExpectAsync("'id':", $"POST /subjects/{client.Name}/versions", RegistryCalls.Body("'string'")),
            async client => [await client.Kafka.AskAsync($"GET /subjects/{client.Name}/versions/1")]
        ),
    };

    private static ModelKind Topic(params (string Key, string? Value)[] settings) =>
        new(
            async client =>
            {
                await client.Kafka.CreateTopicAsync(client.Name, 1, settings);
                foreach (var value in client.Values)
                    Assert.Equal(
                        ErrorCode.None,
                        (await client.Kafka.ProduceAsync(client.Name, Batches.Keyed(Batches.FirstTimestampMs, value, value))).ErrorCode
                    );
            },
            async client =>
                [.. await client.Kafka.ReadCommittedAsync(client.Name), .. await client.DescribeSettingsAsync(ConfigResource.TopicType)],
            client => client.Kafka.DeleteTopicAsync(client.Name)
        )
        {
            Restores = name => [BackedUpCluster.TopicNamed(name)],
        };

    private static ModelKind ExchangeTopic() =>
        Topic() with
        {
            Create = async client =>
            {
                await client.Kafka.CreateTopicAsync($"{client.Name}-out");
                await Topic(
                        ("exchange.type", "fanout"),
                        ("exchange.bindings", $"{client.Name}-out"),
                        ("exchange.delay.ms", $"{ShortDelaySeconds * 1_000}")
                    )
                    .Create(client);
            },
            Observe = async client => await client.Kafka.ReadCommittedAsync($"{client.Name}-out"),
        };

    private static ModelKind Group(string key, string value) =>
        Topic() with
        {
            Create = async client =>
            {
                await Topic().Create(client);
                await client.Kafka.FindCoordinatorAsync(client.Name);
                await client.Kafka.CommitAsync(client.Name, client.Name, (0, client.Size - 1));
                await client.ConfigureGroupAsync(key, value);
            },
            Observe = async client =>
                [.. await client.Kafka.CommittedAsync(client.Name), .. await client.DescribeSettingsAsync(ConfigResource.GroupType)],
            Deletions =
            [
                async client =>
                {
                    await client.Kafka.DeleteTopicAsync(client.Name);
                    await client.ConfigureGroupAsync(key, value: null);
                },
            ],
        };

    private static ModelKind ShareGroup() =>
        Topic() with
        {
            Create = async client =>
            {
                await Topic().Create(client);
                await client.Kafka.FindCoordinatorAsync(client.Name);
                var request = new AlterShareGroupOffsetsRequest
                {
                    GroupId = client.Name,
                    Topics = [new() { TopicName = client.Name, Partitions = [new() { StartOffset = client.Size - 1 }] }],
                };
                Assert.Equal(ErrorCode.None, (await client.Kafka.CallAsync(request, version: 0)).ErrorCode);
            },
            Observe = async client =>
            {
                var request = new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = client.Name, Topics = null }] };
                return (await client.Kafka.CallAsync(request, version: 0))
                    .Groups[0]
                    .Topics.Select(one => $"{one.Partitions[0].StartOffset}");
            },
        };

    /// <summary>A group with a committed offset, a delivered retry, a pending retry and a dead letter.</summary>
    private static ModelKind RocketMqGroup() =>
        Topic() with
        {
            Create = async client =>
            {
                await client.Kafka.CreateTopicAsync(client.Name, 1);
                using var consumer = await client.Cluster.OpenRocketMqAsync(1);
                await consumer.FailAsync(client.Name, client.Name, 1, 6, -1);
            },
            Observe = async client =>
                [
                    .. await client.Kafka.CommittedAsync(client.Name),
                    .. await client.Kafka.ReadCommittedAsync($"{client.Name}.rmq.retry"),
                    .. await client.Kafka.ReadCommittedAsync($"{client.Name}.rmq.dlq"),
                ],
            Deletions =
            [
                client => client.Kafka.DeleteTopicAsync(client.Name),
                async client =>
                {
                    foreach (var suffix in (string[])["", ".rmq.retry", ".rmq.dlq"])
                        await client.Kafka.DeleteTopicAsync(client.Name + suffix);
                },
            ],
        };

    /// <summary>A topic with delayed messages and a half message.</summary>
    private static ModelKind RocketMqExchange() =>
        Topic() with
        {
            Create = async client =>
            {
                using var producer = await client.Cluster.OpenRocketMqAsync(1);
                foreach (var seconds in (int[])[1, ShortDelaySeconds, LongDelaySeconds])
                    await producer.SendAsync(client.Name, $"{seconds}", $"TIMER_DELAY_SEC={seconds}");
                await producer.SendAsync(client.Name, "half", "TRAN_MSG=true");
            },
            Observe = async client =>
            {
                await client.Cluster.CommitOnCheckBackAsync(client.Name);
                return await client.Kafka.ReadCommittedAsync(client.Name);
            },
        };

    private static ModelKind AccessRule()
    {
        const sbyte Any = 1;
        return new(
            client => client.Kafka.AddAclsAsync(AclRequests.Allow(AclOperation.Read, Resource.Topic(client.Name), client.Name)),
            DeleteAsync,
            DeleteAsync
        );

        static async Task<IEnumerable<string>> DeleteAsync(ModelClient client)
        {
            var request = new DeleteAclsRequest
            {
                Filters =
                [
                    new()
                    {
                        ResourceTypeFilter = Any,
                        ResourceNameFilter = client.Name,
                        PatternTypeFilter = Any,
                        PrincipalFilter = null,
                        HostFilter = null,
                        Operation = Any,
                        PermissionType = Any,
                    },
                ],
            };
            return (await client.Kafka.CallAsync(request, version: 3)).FilterResults[0].MatchingAcls.Select(acl => acl.Principal);
        }
    }

    private static ModelKind Quota()
    {
        return new(
            client => AlterAsync(client, removes: false),
            async client =>
                from entry in (await client.Kafka.CallAsync(new DescribeClientQuotasRequest(), version: 1)).Entries!
                where entry.Entity[0].EntityName == client.Name
                select $"{entry.Values[0].Value}",
            client => AlterAsync(client, removes: true)
        );

        static Task AlterAsync(ModelClient client, bool removes)
        {
            var request = AclRequests.QuotaOfUser(client.Name, "producer_byte_rate", client.Size);
            request.Entries[0].Ops[0].Remove = removes;
            return client.Kafka.CallAsync(request, version: 1);
        }
    }

    private static ModelKind User() =>
        new(
            client =>
                client.Kafka.CallAsync(
                    new AlterUserScramCredentialsRequest
                    {
                        Upsertions =
                        [
                            new()
                            {
                                Name = client.Name,
                                Mechanism = 1,
                                Iterations = 4_096 + client.Size,
                                Salt = new byte[8],
                                SaltedPassword = new byte[32],
                            },
                        ],
                    },
                    version: 0
                ),
            async client =>
            {
                var request = new DescribeUserScramCredentialsRequest { Users = [new() { Name = client.Name }] };
                return (await client.Kafka.CallAsync(request, version: 0)).Results[0].CredentialInfos.Select(one => $"{one.Iterations}");
            },
            client =>
                client.Kafka.CallAsync(
                    new AlterUserScramCredentialsRequest { Deletions = [new() { Name = client.Name, Mechanism = 1 }] },
                    version: 0
                )
        );

    private static ModelKind Managed(string path, string json) =>
        new(
            client => client.ManageAsync("PUT", path, json),
            async client => [await client.ManageAsync("GET", path)],
            client => client.ManageAsync("DELETE", path)
        );

    /// <summary>A virtual host with the queues jobs and parked. One message of jobs is acknowledged.</summary>
    private static ModelKind Queue(Func<ModelClient, AmqpChannel, Task> extend) =>
        new(
            async client =>
            {
                await client.ManageAsync("PUT", "vhosts/*");
                var channel = await client.OpenAmqpAsync();
                await channel.DeclareAsync(Parked);
                await channel.FillAsync(await channel.DeclareAsync(Jobs), client.Values);
                await channel.GetAsync(Jobs, noAck: true);
                await extend(client, channel);
            },
            client => ObserveQueuesAsync(client, Jobs, Parked),
            client => client.ManageAsync("DELETE", "vhosts/*"),
            client => client.ManageAsync("DELETE", $"queues/*/{Jobs}")
        )
        {
            Restores = host => RestoresOf(host, Parked, Jobs),
        };

    private static ModelKind Subscription(string deleted) =>
        new(
            async client =>
            {
                await client.ManageAsync("PUT", "vhosts/*");
                var jms = await client.OpenJmsAsync();
                var link = await jms.AttachAsync(Amqp10Client.JmsSource("probe", isDurable: true, capabilities: "topic"), name: "audit");
                await (await jms.SenderAsync("/exchanges/amq.topic/probe")).SendNumbersAsync(client.Size);
                link.Grant(1);
                link.Settle(await link.NextAsync(), Descriptor.Rejected);
                await jms.CloseAsync();
            },
            async client =>
            {
                var channel = await client.OpenAmqpAsync();
                await channel.PublishAsync("amq.topic", "probe", "probe");
                return [$"{await channel.CountAsync(Audit)} waiting", .. await channel.DrainAsync($"{Audit}.DLQ")];
            },
            client => client.ManageAsync("DELETE", "vhosts/*"),
            client => client.ManageAsync("DELETE", $"queues/*/{deleted}")
        )
        {
            Restores = host => RestoresOf(host, Audit, $"{Audit}.DLQ"),
        };

    private static IEnumerable<RestoreRequest> RestoresOf(string host, params string[] queues) =>
        queues.Select(queue => new RestoreRequest
        {
            Scope = RestoreScope.Queue,
            Name = queue,
            VirtualHost = host,
            WithUsers = 1,
        });

    /// <summary>Publishes through the bindings, rejects one message, and consumes the rest.</summary>
    private static async Task<IEnumerable<string>> ObserveQueuesAsync(ModelClient client, params string[] queues)
    {
        var (channel, seen) = (await client.OpenAmqpAsync(), new List<string>());
        await channel.PublishAsync("amq.fanout", "probe", "probe");
        if (await channel.GetAsync(queues[0]) is { } first)
            channel.Reject(first, requeue: false);
        await client.Cluster.Delay(TimeSpan.FromSeconds(1));
        foreach (var queue in queues)
            seen.Add($"{queue}: {string.Join(' ', await channel.DrainAsync(queue))}");
        foreach (var path in (string[])["policies/*", "operator-policies/*", "vhost-limits/*"])
            seen.Add(await client.ManageAsync("GET", path));
        return seen;
    }

    private static async Task AddDeadLetterPolicyAsync(ModelClient client, AmqpChannel channel)
    {
        await channel.DeclareExchangeAsync("dead", "fanout");
        await channel.BindAsync(Parked, "dead");
        await client.ManageAsync("PUT", "policies/*/dead", "{'pattern':'^jobs$','definition':{'dead-letter-exchange':'dead'}}");
    }

    private static async Task AddExchangeChainAsync(ModelClient client, AmqpChannel channel)
    {
        await channel.DeclareExchangeAsync("first", "direct", new() { ["alternate-exchange"] = "second" });
        await channel.DeclareExchangeAsync("second", "fanout");
        await channel.BindAsync(Jobs, "second");
        await client.ManageAsync("POST", "bindings/*/e/amq.fanout/e/first");
    }

    private static async Task AddDelayedExchangeAsync(ModelClient client, AmqpChannel channel)
    {
        await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "direct" });
        foreach (var queue in (string[])[Jobs, Parked])
        {
            await channel.BindAsync(queue, "later", queue);
            foreach (var seconds in (int[])[ShortDelaySeconds, LongDelaySeconds])
                await channel.PublishAsync(
                    "later",
                    queue,
                    $"{client.Name}-{queue}-{seconds}",
                    new() { ["headers"] = new Table { ["x-delay"] = seconds * 1_000 } }
                );
        }
    }

    private static async Task AddDeliveryDelaysAsync(ModelClient client)
    {
        await client.ManageAsync("PUT", "policies/*/idle", "{'pattern':'jobs','definition':{'expires':3600000}}");
        var jms = await client.OpenJmsAsync();
        foreach (var queue in (string[])[Jobs, Parked])
        {
            var sender = await jms.SenderAsync($"/queues/{queue}");
            foreach (var seconds in (int[])[ShortDelaySeconds, LongDelaySeconds])
                await sender.SendAsync($"{queue}-{seconds}", client.Cluster.ClientTime.DeliveryDelayOf(seconds));
        }
    }
}
