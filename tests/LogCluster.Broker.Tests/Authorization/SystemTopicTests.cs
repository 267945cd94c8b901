using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Authorization;

public sealed class SystemTopicTests
{
    private const string Schemas = "_schemas";

    public static TheoryData<string> Names => [.. SystemTopic.All.Select(row => row.Name)];

    [Theory]
    [MemberData(nameof(Names))]
    public void A_user_with_all_topic_permissions_cannot_modify_a_system_topic(string name)
    {
        var row = SystemTopic.All.Single(one => one.Name == name);
        using var node = new MessageBroker([
            AmqpNodes.Listener,
            RegistryCalls.On,
            .. AclRequests.Open,
            ("errors.deadletterqueue.topic.name.prefix", ""),
        ]);
        node.Create(name, [.. row.RequiredSettings.Select(setting => (setting.Key, (string?)setting.Value))]);
        node.Broker.Run(connection => connection.AddAclsAsync(AclRequests.Deny(AclOperation.ClusterAction, Resource.Cluster)));

        Assert.Equal(
            row.IsInternal ? ErrorCode.InvalidTopicException : ErrorCode.TopicAuthorizationFailed,
            node.TryProduce(name, new TextRecord("k", "v")).ErrorCode
        );
        Assert.Equal(ErrorCode.InvalidTopicException, node.Trim(name, 0));
        Assert.Contains("partition count", node.Call(Repartition(name), version: 3).Results[0].ErrorMessage);
        Assert.Contains("must have", node.TryConfigure(ConfigResource.TopicType, name, "cleanup.policy", "compact,delete").ErrorMessage);
        Assert.Equal(ErrorCode.InvalidConfig, node.TryConfigure(ConfigResource.TopicType, name, "remote.storage.enable", "true").ErrorCode);
        foreach (var key in new[] { "exchange.bindings", "exchange.alternate.topic", "exchange.deadletter.topic", "exchange.check.topic" })
        {
            var exchange = Requests.CreateTopic("router", 1, ("exchange.type", "fanout"), (key, name));
            Assert.Contains("ordinary topic", node.Call(exchange, Requests.CreateTopicsVersion).Topics[0].ErrorMessage);
        }

        var added = node.Call(TransactionRequests.Add(node.Use(connection => connection.InitAsync("id")), 3, name, 0), version: 3);
        Assert.Equal(ErrorCode.TopicAuthorizationFailed, added.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode);
        node.Broker.RunAmqp(async channel =>
            Assert.Equal(403, await channel.DeclareAsync("q", new() { ["x-topic"] = name }).RefusalAsync())
        );
    }

    [Fact]
    public void A_metadata_request_creates_the_schemas_topic_with_the_required_settings() =>
        RegistryCalls.Run(
            async node =>
            {
                Assert.Equal(ErrorCode.InvalidPartitions, (await node.CallAsync(Requests.CreateTopic(Schemas, 3), 7)).Topics[0].ErrorCode);
                await node.CallAsync(new MetadataRequest { Topics = [new() { Name = Schemas }], AllowAutoTopicCreation = true }, 12);
                await node.RegisterAsync(1, "s", "'int'");
            },
            ("num.partitions", "3")
        );

    [Fact]
    public void The_schemas_topic_is_protected_on_every_broker_while_any_broker_runs_the_registry()
    {
        using var cluster = AmqpNodes.Three();
        cluster.Run(() => cluster.CreateReplicatedAsync(Schemas, 1, ("cleanup.policy", "compact")));
        cluster.RunAmqp(1, async channel => await channel.FillAsync(await channel.DeclareAsync("q", new() { ["x-topic"] = Schemas }), "x"));

        RestartThirdWith(RegistryCalls.On);
        cluster.RunAmqp(1, async channel => Assert.False(await channel.PublishAsync("", "q", "y")));
        ExpectDeletion(ErrorCode.InvalidRequest);

        RestartThirdWith();
        ExpectDeletion(ErrorCode.None);

        void RestartThirdWith(params (string, string)[] settings)
        {
            cluster.Stop(3);
            cluster.Overrides = _ => settings;
            cluster.Start(3);
            cluster.World.RunFor(TimeSpan.FromSeconds(5));
        }

        void ExpectDeletion(ErrorCode expected) =>
            cluster.Run(1, async node =>
                Assert.Equal(expected, (await node.CallAsync(new DeleteTopicsRequest { TopicNames = [Schemas] }, 5)).Responses[0].ErrorCode)
            );
    }

    private static CreatePartitionsRequest Repartition(string topic) =>
        new()
        {
            Topics =
            [
                new()
                {
                    Name = topic,
                    Count = 2,
                    Assignments = null,
                },
            ],
        };
}
