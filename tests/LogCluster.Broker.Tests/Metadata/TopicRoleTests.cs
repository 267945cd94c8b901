using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.RocketMq;
using LogCluster.Broker.Tests.SchemaRegistry;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.RocketMq.Wire;
using LogCluster.Rules;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.RocketMq;

namespace LogCluster.Broker.Tests.Metadata;

/// <summary>Tries each operation on each kind of topic, through each protocol that offers it.</summary>
public sealed class TopicRoleTests : IDisposable
{
    private const string Ok = "ok";

    /// <summary>The columns of <see cref="Expected"/>: a topic of each kind, and its name for RocketMQ clients.</summary>
    private static readonly (TopicKind Kind, string Name, string InRocketMq)[] Topics =
    [
        (TopicKind.Ordinary, "plain", "plain"),
        (TopicKind.Exchange, "router", "router"),
        (TopicKind.Queue, "mails-queue", "mails-queue"),
        (TopicKind.QueueDelay, "later-delayed", "later-delayed"),
        (TopicKind.RocketMqDelay, "t.rmq.delayed", "t%rmq%delayed"),
        (TopicKind.RocketMqRetry, "g.rmq.retry", "%RETRY%g"),
        (TopicKind.RocketMqDeadLetters, "g.rmq.dlq", "%DLQ%g"),
        (TopicKind.ShareDeadLetters, "dlq.t.g.auto", "dlq%t%g%auto"),
        (TopicKind.System, "__consumer_offsets", "__consumer_offsets"),
        (TopicKind.System, "_schemas", "_schemas"),
    ];

    /// <summary>The result for each of the <see cref="Topics"/>: "ok", the protocol's error code, or "no" if it reports none.</summary>
    private static readonly (string Protocol, TopicOperation Operation, string Results)[] Expected =
    [
        ("Kafka", TopicOperation.Produce, "ok ok ok ok 87 ok ok ok 17 ok"),
        ("Kafka", TopicOperation.JoinTransaction, "ok ok ok ok ok ok ok ok 29 29"),
        ("Kafka", TopicOperation.Trim, "ok 44 44 44 44 ok ok ok 17 17"),
        ("Kafka", TopicOperation.AddPartitions, "ok 37 37 37 37 37 37 ok 37 42"),
        ("Kafka", TopicOperation.Configure, "ok ok ok ok ok ok ok ok ok ok"),
        ("Kafka", TopicOperation.Delete, "ok ok ok ok 44 ok ok ok 44 42"),
        ("Kafka", TopicOperation.ReceiveFromExchange, "ok ok ok ok 40 ok ok ok 40 40"),
        ("Kafka", TopicOperation.ReceiveDeadLetters, "ok ok ok ok no ok ok ok 40 no"),
        ("AMQP", TopicOperation.UseAsQueueTopic, "ok 406 406 406 406 406 406 ok 403 403"),
        ("RocketMQ", TopicOperation.ServeRocketMq, "ok ok 16 16 29 ok ok ok 16 16"),
        ("RocketMQ", TopicOperation.Produce, "ok ok 16 16 29 ok ok ok 16 16"),
        ("RocketMQ", TopicOperation.AddPartitions, "ok 1 16 16 29 1 1 ok 16 16"),
        ("RocketMQ", TopicOperation.Delete, "ok ok 16 16 29 ok ok ok 16 16"),
        ("backup", TopicOperation.BackUp, "ok ok ok ok ok ok ok ok no ok"),
    ];

    private readonly MessageBroker _node = new(
        AmqpNodes.Listener,
        RocketMqClient.Listener,
        RegistryCalls.On,
        ("errors.deadletterqueue.topic.name.prefix", "")
    );

    public TopicRoleTests()
    {
        _node.Create("plain");
        _node.Create("dlq.t.g.auto", ("cleanup.policy", "delete"));
        _node.Create("router", ("exchange.type", "fanout"));
        _node.Create(SystemTopic.Schemas.Name, ("cleanup.policy", "compact"));
        _node.Broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("mails");
            await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
        });
        _node.Broker.RunRocketMq(async client =>
        {
            await client.FailAsync("g", "t", 18, -1);
            await client.SendAsync("t", "m", "DELAY=18");
        });
    }

    public static IEnumerable<object[]> Rows => Expected.Select(row => new object[] { row.Protocol, row.Operation, row.Results });

    private MetadataImage Image => _node.Broker.Node.Replicas!.Replication.Image;

    public void Dispose() => _node.Dispose();

    /// <summary>Only the availability restricts <see cref="TopicOperation.Create"/>, which the controller's tests cover.</summary>
    [Fact]
    public void The_tests_cover_every_kind_and_operation()
    {
        Assert.Equal(Topics.Select(topic => topic.Kind), Topics.Select(topic => Image.RoleOf(topic.Name).Kind));
        Assert.Empty(Enum.GetValues<TopicKind>().Except(Topics.Select(topic => topic.Kind)));
        Assert.Equal([TopicOperation.Create], Enum.GetValues<TopicOperation>().Except(Expected.Select(row => row.Operation)));
    }

    [Theory]
    [MemberData(nameof(Rows))]
    public void An_operation_succeeds_exactly_where_the_table_permits_it(string protocol, TopicOperation operation, string expected)
    {
        // A queue's deletion releases the system topics, so they come first.
        var results = Topics
            .Reverse()
            .Select(topic =>
            {
                var role = Image.RoleOf(topic.Name);
                var refusal = role.Refuses(operation, Exemption.ClusterAction)
                    ?? (protocol == "RocketMQ" ? role.Refuses(TopicOperation.ServeRocketMq) : null);
                var result = protocol switch
                {
                    "Kafka" => TryKafka(operation, topic.Name),
                    "AMQP" => TryDeclaring(topic.Name),
                    "RocketMQ" => TryRocketMq(operation, topic.InRocketMq),
                    _ => BackupKeys.Covers(Image.Topics[topic.Name], Image) ? Ok : "no",
                };
                return (Result: result, IsPermitted: refusal is null);
            })
            .Reverse()
            .ToList();

        Assert.Equal(expected, string.Join(' ', results.Select(one => one.Result)));
        Assert.All(results, one => Assert.Equal(one.IsPermitted, one.Result == Ok));
    }

    [Theory]
    [InlineData("cleanup.policy", "compact,delete", "ok 40 40 40 40 40 40 40 40 42")]
    [InlineData("retention.ms", "60000", "ok ok 40 ok ok ok ok ok ok ok")]
    [InlineData("retention.bytes", "1", "ok ok 40 40 ok ok ok ok ok ok")]
    [InlineData("flush.policy", "async", "ok ok 40 40 40 40 40 40 ok ok")]
    [InlineData("unclean.leader.election.enable", "true", "ok ok 40 40 40 40 40 40 ok ok")]
    [InlineData("exchange.bindings", "elsewhere", "40 ok 40 40 40 40 40 40 40 40")]
    [InlineData("exchange.check.attempts", "3", "40 ok 40 40 ok 40 40 40 40 40")]
    [InlineData("amqp.queue.id", "mine", "40 40 40 40 40 40 40 40 40 40")]
    [InlineData("rocketmq.managed", "false", "40 40 40 40 40 40 40 40 40 40")]
    [InlineData("rocketmq.source.topics", "plain", "40 40 40 40 40 40 40 40 40 40")]
    public void A_client_changes_a_setting_only_where_the_kind_permits_it(string key, string value, string expected) =>
        Assert.Equal(expected, string.Join(' ', Topics.Select(topic => TextOf(Configure(topic.Name, key, value)))));

    private static string TextOf(ErrorCode error) => error == ErrorCode.None ? Ok : $"{(int)error}";

    private ErrorCode Configure(string topic, string key, string value) =>
        _node.TryConfigure(ConfigResource.TopicType, topic, key, value).ErrorCode;

    private string TryKafka(TopicOperation operation, string topic) =>
        operation == TopicOperation.ReceiveDeadLetters
            ? TryDeadLettering(topic)
            : TextOf(
                operation switch
                {
                    TopicOperation.Produce => _node.TryProduce(topic, new TextRecord("k", "v")).ErrorCode,
                    TopicOperation.JoinTransaction => AddToTransaction(topic),
                    TopicOperation.Trim => _node.Trim(topic, 0),
                    TopicOperation.AddPartitions => AddPartition(topic),
                    TopicOperation.Configure => Configure(topic, "segment.ms", "60000"),
                    TopicOperation.Delete => _node.Call(new DeleteTopicsRequest { TopicNames = [topic] }, 5).Responses[0].ErrorCode,
                    _ => CreateExchangeTo(topic),
                }
            );

    private ErrorCode AddToTransaction(string topic)
    {
        var request = TransactionRequests.Add(_node.Use(connection => connection.InitAsync($"to-{topic}")), 3, topic, 0);
        return _node.Call(request, version: 3).ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode;
    }

    private ErrorCode AddPartition(string topic)
    {
        var wanted = new CreatePartitionsRequest.CreatePartitionsTopic
        {
            Name = topic,
            Count = Image.Topics[topic].Partitions.Count + 1,
            Assignments = null,
        };
        return _node.Call(new CreatePartitionsRequest { Topics = [wanted] }, version: 3).Results[0].ErrorCode;
    }

    private ErrorCode CreateExchangeTo(string topic)
    {
        var request = Requests.CreateTopic($"to-{topic}-exchange", 1, ("exchange.type", "fanout"), ("exchange.bindings", topic));
        return _node.Call(request, Requests.CreateTopicsVersion).Topics[0].ErrorCode;
    }

    /// <summary>Lets a new share group reject a record, and looks for the dead letter.</summary>
    private string TryDeadLettering(string topic)
    {
        var group = $"workers-of-{topic}";
        if (Image.FindTopic(Worker.Topic) is null)
        {
            _node.Create(Worker.Topic);
            _node.Produce(Worker.Topic, new TextRecord("k", "v"));
        }

        Assert.Equal(ErrorCode.None, Configure(topic, "errors.deadletterqueue.group.enable", "true"));
        _node.Configure(ConfigResource.GroupType, group, ("share.auto.offset.reset", "earliest"));
        var error = _node.TryConfigure(ConfigResource.GroupType, group, "errors.deadletterqueue.topic.name", topic).ErrorCode;
        if (error != ErrorCode.None)
            return TextOf(error);
        var endOffset = _node.OffsetOf(topic, timestamp: -1);
        var worker = new Worker(_node, group: group);
        worker.Fetch();
        worker.Send(AcknowledgeType.Reject, 0);
        _node.Wait(3);
        return _node.OffsetOf(topic, timestamp: -1) > endOffset ? Ok : "no";
    }

    private string TryDeclaring(string topic)
    {
        var result = Ok;
        _node.Broker.RunAmqp(async channel =>
        {
            var declaration = channel.DeclareAsync($"on-{topic}", new() { ["x-topic"] = topic });
            await Task.WhenAny(declaration);
            if (!declaration.IsCompletedSuccessfully)
                result = $"{await declaration.RefusalAsync()}";
        });
        return result;
    }

    private string TryRocketMq(TopicOperation operation, string topic)
    {
        var request = operation switch
        {
            TopicOperation.Produce => RocketMqClient.SendOf(topic, "m"),
            TopicOperation.AddPartitions => RocketMqClient.RequestOf(
                RequestCode.UpdateTopic,
                $"topic={topic} readQueueNums=2 writeQueueNums=2 perm=6"
            ),
            TopicOperation.Delete => RocketMqClient.RequestOf(RequestCode.DeleteTopic, $"topic={topic}"),
            _ => RocketMqClient.RequestOf(RequestCode.GetTopicStats, $"topic={topic}"),
        };
        var code = -1;
        _node.Broker.RunRocketMq(async client => code = (await client.CallAsync(request)).Code);
        return code == 0 ? Ok : $"{code}";
    }
}
