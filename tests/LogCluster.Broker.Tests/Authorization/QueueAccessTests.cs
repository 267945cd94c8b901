using System.Reflection;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;
using LogCluster.Simulation.Amqp;
using static LogCluster.Broker.Tests.Authorization.QueueOperation;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>
/// Attempts every queue operation on every path as every kind of user (docs/internals/access.md#queue-rules). An administrator observes the
/// effect, so a path that reports an error but still acts fails too.
/// </summary>
[Trait("Category", "Slow")]
public sealed class QueueAccessTests() : RabbitUserFixture(Logins, RocketMqRequests.SignedListener, ("amqp.keep.ms", "-1"))
{
    private const string Subscription = "amq.sub.hr.pay";
    private const string DeadLetters = Subscription + ".DLQ";

    /// <summary>The users who may do everything: the superuser, and one with ACLs for the whole virtual host.</summary>
    private static readonly string[] Unrestricted = ["admin", "tenant"];

    /// <summary>The users with RabbitMQ permissions. <see cref="CreateUsers"/> adds the restrictions of the last four.</summary>
    private static readonly (string Name, string Tags, string Configure, string Write, string Read)[] Users =
    [
        ("outsider", "", "^other", "^other", "^other"),
        ("viewer", "management", "^other", "^other", "^other"),
        ("boss", "administrator", "", "", ""),
        ("reader", "management", "", "", ".*"),
        ("writer", "management", "", ".*", "fanout"),
        ("owner", "management", ".*", ".*", ".*"),
        ("app", "", ".*", ".*", ".*"),
        ("public", "management", ".*", ".*", ".*"),
        ("blocked", "management", ".*", ".*", ".*"),
        ("blockedtenant", "management", "", "", ""),
        ("denied", "management", ".*", ".*", ".*"),
    ];

    /// <summary>The users who may run each operation, besides the <see cref="Unrestricted"/>.</summary>
    private static readonly (QueueOperation Operation, string Name, string Allowed)[] Rules =
    [
        (List, "jobs", "viewer boss reader writer owner app public blocked blockedtenant"),
        (Declare, "fresh", "owner app public"),
        (Bind, "jobs", "writer owner app public"),
        (Publish, "jobs", "writer owner app public"),
        (Consume, "jobs", "reader owner app public"),
        (Peek, "jobs", "reader owner app public"),
        (Park, "jobs", "owner app public"),
        (Purge, "jobs", "reader owner app public"),
        (Delete, "jobs", "owner app public"),
        (Bind, Subscription, ""),
        (Publish, Subscription, ""),
        (Consume, Subscription, "reader owner app"),
        (Peek, Subscription, "reader owner app"),
        (Park, Subscription, "owner app"),
        (Purge, Subscription, "reader owner app"),
        (Publish, DeadLetters, ""),
        (Consume, DeadLetters, "reader owner app"),
        (Peek, DeadLetters, "reader owner app"),
        (Park, DeadLetters, "owner app"),
        (Purge, DeadLetters, "reader owner app"),
        (Delete, Subscription, "owner app"),
        (DeleteExchange, "amq.delay", ""),
    ];

    private AmqpChannel _admin = null!;
    private Amqp10Client _subscriber = null!;
    private Amqp10Link _delays = null!;

    public static TheoryData<QueuePath> Paths => [.. Enum.GetValues<QueuePath>()];

    private static IEnumerable<string> Names => Users.Select(user => user.Name).Concat(Unrestricted);

    private static (string, string) Logins =>
        (
            WithLogins[^1].Key,
            $"org.apache.kafka.common.security.plain.PlainLoginModule required {string.Join(' ', Names.Select(name => $"user_{name}=p"))};"
        );

    [Theory]
    [MemberData(nameof(Paths))]
    public void Each_user_may_run_exactly_its_operations(QueuePath path)
    {
        CreateUsers(path);
        Node.Broker.Run(CreateResourcesAsync);
        List<string> violations = [];
        foreach (var (operation, name, allowed) in Rules)
        {
            foreach (var user in Names)
            {
                Node.Broker.Run(() => PrepareAsync(operation, name));
                var topic = $"bank.{name}-{(operation == DeleteExchange ? "delayed" : "queue")}";
                var attempt = new QueuePaths(Node.Broker, AccountOf(user, path), name, (topic, IdOf(topic), Node.OffsetOf(topic, -1) - 1));
                if (!Node.Use(_ => attempt.TryAsync(path, operation)))
                    break;
                // The node completes a deletion in its next maintenance pass.
                Node.Wait(operation is Delete or DeleteExchange ? 5 : 0.2);
                var succeeded = operation is Declare or Delete or DeleteExchange
                    ? IdOf(topic).IsZero == (operation != Declare)
                    : Node.Use(_ => HasEffectAsync(operation, name, attempt.Seen));
                var isPermitted = Unrestricted.Contains(user) || (allowed.Split(' ').Contains(user) && Admits(path, user));
                if (succeeded != (isPermitted && path != QueuePath.RocketMq))
                    violations.Add($"{user} {(succeeded ? "can" : "cannot")} {operation} {name}. {attempt.Error}");
                if (attempt.Seen.Contains("history", StringComparison.Ordinal) && !Unrestricted.Contains(user))
                    violations.Add($"{user} sees an acknowledged message by {operation} {name}.");
            }
        }

        Assert.True(violations is [], string.Join('\n', violations));
    }

    [Theory]
    [InlineData("^public", "^public", 1, 0)]
    [InlineData("^sal", "^public", 0, 0)]
    [InlineData("^sal", "^sal", 0, 1)]
    public void A_policy_diverts_only_the_topics_that_its_owner_may_read(string whenSet, string later, long kept, long diverted)
    {
        const string Policy = """
            {"pattern":"^amq.sub","definition":{"max-length":0,"dead-letter-exchange":"","dead-letter-routing-key":"parked"}}
            """;
        Expect(201, "admin", "PUT users/maker", """{"password":"secret","tags":"policymaker"}""");
        Expect(201, "admin", "PUT permissions/bank/maker", All);
        Permit(201, whenSet);
        Expect(201, "maker", "PUT policies/bank/divert", Policy);
        Permit(204, later);
        Node.Broker.Run(async () =>
        {
            await CreateResourcesAsync();
            await SendAsync(Subscription, "secret");
            await Node.Broker.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal((kept, diverted), (await _admin.CountAsync(Subscription), await _admin.CountAsync("parked")));
        });

        void Permit(int status, string read) =>
            Expect(status, "admin", "PUT topic-permissions/bank/maker", $$"""{"exchange":"amq.topic","write":"","read":"{{read}}"}""");
    }

    [Fact]
    public void A_locked_virtual_host_rejects_Kafka_clients_only_for_its_queues()
    {
        CreateUsers(QueuePath.Kafka);
        Node.Broker.Run(CreateResourcesAsync);
        Node.Create("bank.plain-queue");
        Expect(204, "admin", "PUT vhost-limits/bank/max-connections", """{"value":0}""");
        Node.As("tenant", () => Assert.Equal((ErrorCode.TopicAuthorizationFailed, ErrorCode.None), (Produce("parked"), Produce("plain"))));
        Assert.Equal(ErrorCode.None, Produce("parked"));

        ErrorCode Produce(string name) => Node.Use(connection => connection.ProduceAsync($"bank.{name}-queue", Batches.Of("a"))).ErrorCode;
    }

    [Fact]
    public void Every_protocol_and_internal_call_of_users_is_a_path()
    {
        var protocols = typeof(BrokerNode)
            .Assembly.GetReferencedAssemblies()
            .Where(name => name.Name!.StartsWith("LogCluster", StringComparison.Ordinal))
            .SelectMany(name => Assembly.Load(name).GetTypes())
            .Where(type => type.IsClass && type.IsAssignableTo(typeof(IQueueProtocol)));
        Assert.All(protocols, type => Assert.Contains(type.Name, Enum.GetNames<QueuePath>().Select(path => $"{path}Protocol")));

        RpcId[] covered = [RpcId.ReadAmqp, RpcId.ChangeAmqp, RpcId.PeekQueue];
        RpcId[] unrelated =
        [
            RpcId.DescribeExchange,
            RpcId.DescribeRecordLocks,
            RpcId.ListClients,
            RpcId.CallRegistry,
            RpcId.DeleteFromRegistry,
            RpcId.DescribeVisibility,
            RpcId.DescribePermissions,
        ];
        var calls = typeof(RpcCalls).GetProperties().Select(row => (RpcCall)row.GetValue(null)!);
        Assert.Empty(
            calls.Where(call => call.Permission == RpcPermission.PerResource).Select(call => call.Id).Except([.. covered, .. unrelated])
        );
    }

    [Fact]
    public void Every_operation_of_the_queue_service_has_a_rule()
    {
        // These methods require the permissions of the operation beside them.
        Dictionary<string, QueueOperation> aliases = new()
        {
            ["AutoCreate"] = Declare,
            ["DeclareStandard"] = Declare,
            ["CreateTemporaryTopic"] = Declare,
            ["FindBindings"] = Bind,
            ["BindConsumerQueue"] = Bind,
            ["YieldsToTopic"] = Publish,
            ["AddSource"] = Publish,
            ["Take"] = Consume,
            ["Skip"] = Park,
            ["DeleteQueue"] = Delete,
        };
        Type[] services =
        [
            typeof(QueueOperations),
            typeof(ExchangeOperations),
            typeof(SubscriptionOperations),
            typeof(DirectSession),
            typeof(TopologyAdmin),
        ];
        var methods = services
            .SelectMany(type => type.GetMethods(BindingFlags.Public | BindingFlags.Instance))
            .Where(method => method.Name.EndsWith("Async", StringComparison.Ordinal))
            .Select(method => method.Name[..^"Async".Length]);
        Assert.Empty(methods.Except(aliases.Keys).Except(Enum.GetNames<QueueOperation>()));
        Assert.Empty(Enum.GetValues<QueueOperation>().Except(Rules.Select(rule => rule.Operation)));
    }

    /// <summary>The Kafka protocol requires ACLs, and the management port a tag.</summary>
    private static bool Admits(QueuePath path, string user) =>
        path != QueuePath.Kafka && (path != QueuePath.ManagementPort || Users.Single(one => one.Name == user).Tags != "");

    /// <summary>Only configured users can authenticate in virtual time, but the management port would exempt them from tags.</summary>
    private static string AccountOf(string user, QueuePath path) =>
        path == QueuePath.ManagementPort && user != "admin" ? $"web-{user}" : user;

    private void CreateUsers(QueuePath path)
    {
        foreach (var (name, tags, configure, write, read) in Users)
        {
            Put("users", name, $$"""{"tags":"{{tags}}"}""");
            Put("permissions/bank", name, $$"""{"configure":"{{configure}}","write":"{{write}}","read":"{{read}}"}""");
        }

        Put("topic-permissions/bank", "public", """{"exchange":"amq.topic","write":"^public","read":"^public"}""");
        foreach (var user in new[] { "blocked", "blockedtenant" })
            Expect(204, "admin", $"PUT user-limits/{AccountOf(user, path)}/max-connections", """{"value":0}""");
        foreach (var prefix in new[] { Resource.Topic("bank."), Resource.Group("bank.") })
        {
            var acl = Allow(AclOperation.All, prefix, AccountOf("tenant", path)) with { Pattern = PatternType.Prefixed };
            Node.Grant(acl with { Principal = $"User:{AccountOf("blockedtenant", path)}" });
            Node.Grant(acl, acl with { Principal = $"User:{AccountOf("denied", path)}", Permission = PermissionType.Deny });
        }

        void Put(string kind, string user, string body) =>
            Assert.InRange(Call("admin", $"PUT {kind}/{AccountOf(user, path)}", body).Status, 201, 204);
    }

    private async Task CreateResourcesAsync()
    {
        _admin = await Node.Broker.OpenAmqpAsync(new("admin", "p", "bank"));
        await _admin.DeclareAsync("parked");
        _subscriber = await Node.Broker.OpenAmqp10Async(new("admin", "p", "bank"), "hr");
        await SubscribeAsync();
        _delays = await _subscriber.SenderAsync("reminders");
    }

    private async Task SubscribeAsync()
    {
        var link = await _subscriber.AttachAsync(Amqp10Client.JmsSource("salaries", isDurable: true, capabilities: "topic"), name: "pay");
        await link.DetachAsync(closes: false);
    }

    /// <summary>Leaves a queue with the acknowledged message "history" and the ready message "secret".</summary>
    private async Task PrepareAsync(QueueOperation operation, string name)
    {
        if (operation is Declare or DeleteExchange)
        {
            await (
                operation == Declare
                    ? _admin.CallAsync("queue.delete", name)
                    : _delays.SendNumbersAsync(1, Node.Broker.ClientTime.DeliveryDelayOf(3_600))
            );
            return;
        }

        if (operation == Delete && name == Subscription)
            await SubscribeAsync();
        await SendAsync(name, "history");
        await _admin.DrainAsync(name);
        await SendAsync(name, "secret");
        await Node.Broker.Delay(TimeSpan.FromSeconds(0.2));
    }

    private async Task SendAsync(string queue, string body)
    {
        if (queue == DeadLetters)
            await _admin.DrainAsync(Subscription);
        await (
            queue == "jobs"
                ? _admin.PublishAsync("", await _admin.DeclareAsync(queue), body)
                : _admin.PublishAsync("amq.topic", "salaries", body)
        );
        if (queue != DeadLetters)
            return;
        _admin.Reject((await _admin.GetAsync(Subscription))!, requeue: false);
        await Node.Broker.Delay(TimeSpan.FromSeconds(1));
    }

    private async Task<bool> HasEffectAsync(QueueOperation operation, string name, string seen)
    {
        if (operation == Bind)
        {
            await _admin.PublishAsync("amq.fanout", "", QueuePaths.Forged);
            await _admin.CallAsync("queue.unbind", name, "amq.fanout", "");
        }

        return operation switch
        {
            List => seen.Contains(name, StringComparison.Ordinal),
            Bind or Publish => (await _admin.DrainAsync(name)).Contains(QueuePaths.Forged),
            Park => await _admin.DrainAsync("parked") is ["secret"],
            Purge => await _admin.DrainAsync(name) is [],
            _ => seen.Contains("secret", StringComparison.Ordinal),
        };
    }

    private Uuid IdOf(string topic) =>
        Node.Call(new MetadataRequest { Topics = [new() { Name = topic }], AllowAutoTopicCreation = false }, 12).Topics[0].TopicId;
}
