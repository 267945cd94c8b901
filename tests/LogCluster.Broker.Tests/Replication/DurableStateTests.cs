using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Queues;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>Nodes with flush.policy=async flush internal state before acknowledging only if a durable topic may depend on it.</summary>
public sealed class DurableStateTests : IDisposable
{
    private readonly MessageBroker _node = new(("log.flush.policy", "async"), ("errors.deadletterqueue.auto.create.topics.enable", "true"));

    public DurableStateTests() => _node.Create("unrelated", ("flush.policy", "group"));

    public static TheoryData<string, bool> Policies => new() { { "group", true }, { "async", false } };

    public void Dispose() => _node.Dispose();

    [Theory]
    [MemberData(nameof(Policies))]
    public void Committed_offsets_are_flushed_on_every_replica(string policy, bool isFlushed)
    {
        using var cluster = TestCluster.Combined(3, ("log.flush.policy", "async"), ("offsets.topic.num.partitions", "1"));
        cluster.Run(1, async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            await cluster.CreateReplicatedAsync("unrelated", 1, ("flush.policy", "group"));
            await cluster.CreateReplicatedAsync("t", 1, ("flush.policy", policy));
            await cluster.Delay(TimeSpan.FromSeconds(2));
            using var coordinator = await cluster.ConnectAsync((await cluster.DescribeAsync(1, "__consumer_offsets")).LeaderId);
            var flushed = Enumerable.Range(1, 3).Select(_ => new List<string>()).ToList();
            foreach (var (index, paths) in flushed.Index())
                cluster.Machine(index + 1).Disk.Faults.Flushing = paths.Add;

            await coordinator.CommitAsync("g", "t", (0, 7));

            Assert.All(flushed, paths => Assert.Equal(isFlushed, HasSegmentOf("__consumer_offsets", paths)));
        });
    }

    /// <summary>After a power failure, the coordinator must still reject the members that a later generation has replaced.</summary>
    [Theory]
    [InlineData("classic", "group", true)]
    [InlineData("consumer", "group", true)]
    [InlineData("streams", "group", true)]
    [InlineData("classic", "async", false)]
    public void A_group_generation_is_flushed_if_any_topic_is_durable(string type, string policy, bool isFlushed)
    {
        _node.Configure(ConfigResource.TopicType, "unrelated", ("flush.policy", policy));
        _node.Create("t");
        _node.Broker.Run(connection => connection.FindCoordinatorAsync("g"));
        _node.Wait(2);

        Assert.Equal(isFlushed, Flushes("__consumer_offsets", () => Assert.Equal(ErrorCode.None, Join(type))));
    }

    /// <summary>With AMQP, the coordinator logs already have flush filters before any topic is durable.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_first_durable_topic_flushes_earlier_generations_and_producer_epochs(bool usesAmqp)
    {
        using var broker = AmqpNodes.One(("log.flush.policy", "async"));
        broker.Run(async connection =>
        {
            if (usesAmqp)
                await broker.OpenAmqpAsync();
            await connection.FindCoordinatorAsync("g");
            await broker.Delay(TimeSpan.FromSeconds(2));
            await connection.JoinAloneAsync("g");
            await connection.InitAsync("x");
            List<string> paths = [];
            broker.Machine.Disk.Faults.Flushing = paths.Add;

            await connection.CreateTopicAsync("t", 1, ("flush.policy", "group"));
            await broker.Delay(TimeSpan.FromSeconds(1));

            Assert.All(["__consumer_offsets", "__transaction_state"], topic => Assert.True(HasSegmentOf(topic, paths), topic));
        });
    }

    [Theory]
    [MemberData(nameof(Policies))]
    public void The_outcome_of_a_transaction_is_flushed(string policy, bool isFlushed)
    {
        _node.Create("t", ("flush.policy", policy));
        var end = _node.Begin("t", "x");

        Assert.Equal(isFlushed, Flushes("__transaction_state", () => end(true)));
    }

    [Theory]
    [MemberData(nameof(Policies))]
    public void A_share_acknowledgement_is_flushed(string policy, bool isFlushed)
    {
        var worker = AcquireRecord(policy);

        Assert.Equal(isFlushed, Flushes("__share_group_state", () => worker.Send(AcknowledgeType.Accept, 0)));
    }

    [Theory]
    [MemberData(nameof(Policies))]
    public void An_automatic_dead_letter_topic_inherits_the_flush_policy(string policy, bool isFlushed)
    {
        _node.Configure(ConfigResource.GroupType, Worker.Group, ("errors.deadletterqueue.topic.name", "dlq.jobs"));
        AcquireRecord(policy).Send(AcknowledgeType.Reject, 0);
        _node.Wait(5);

        var request = new DescribeConfigsRequest
        {
            Resources =
            [
                new()
                {
                    ResourceType = ConfigResource.TopicType,
                    ResourceName = "dlq.jobs",
                    ConfigurationKeys = ["flush.policy"],
                },
            ],
        };
        Assert.Equal(isFlushed, _node.Call(request, version: 4).Results[0].Configs[0].Value == "group");
    }

    [Theory]
    [MemberData(nameof(Policies))]
    public void An_exchange_flushes_its_progress_for_a_durable_target(string policy, bool isFlushed)
    {
        _node.Create("target", ("flush.policy", policy));
        _node.Create("router", ("exchange.type", "fanout"), ("exchange.bindings", "target"));
        _node.Wait(2);

        Assert.Equal(isFlushed, Flushes("router", () =>
            {
                _node.Produce("router", new TextRecord("k", "x"));
                _node.Wait(1);
            }));
        Assert.Single(_node.Read("target"));
    }

    [Fact]
    public void Nothing_is_flushed_after_the_last_durable_topic_is_reconfigured()
    {
        _node.Begin("unrelated", "first")(true);
        _node.Configure(ConfigResource.TopicType, "unrelated", ("flush.policy", "async"));
        _node.Wait(2);

        Assert.False(Flushes("__transaction_state", () => _node.Begin("unrelated", "second")(true)));
    }

    private static bool HasSegmentOf(string topic, List<string> paths) =>
        paths.Exists(path => path.Contains($"/{topic}-", StringComparison.Ordinal) && path.EndsWith(".log", StringComparison.Ordinal));

    private ErrorCode Join(string type)
    {
        var consumer = new ConsumerGroupHeartbeatRequest
        {
            GroupId = "g",
            MemberId = "m",
            RebalanceTimeoutMs = 60_000,
            SubscribedTopicNames = ["t"],
            TopicPartitions = [],
        };
        var streams = new StreamsGroupHeartbeatRequest
        {
            GroupId = "g",
            MemberId = "m",
            ProcessId = "p",
            RebalanceTimeoutMs = 60_000,
            Topology = new() { Subtopologies = [new() { SubtopologyId = "0", SourceTopics = ["t"] }] },
            ActiveTasks = [],
            StandbyTasks = [],
            WarmupTasks = [],
        };
        return type switch
        {
            "consumer" => _node.Call(consumer, version: 1).ErrorCode,
            "streams" => _node.Call(streams, version: 1).ErrorCode,
            _ => _node.Use(connection => connection.JoinAloneAsync("g")).ErrorCode,
        };
    }

    private Worker AcquireRecord(string policy)
    {
        _node.Create(Worker.Topic, ("flush.policy", policy));
        _node.Configure(ConfigResource.GroupType, Worker.Group, ("share.auto.offset.reset", "earliest"));
        _node.Produce(Worker.Topic, new TextRecord("k", "x"));
        var worker = new Worker(_node);
        Assert.Equal(["x#1"], worker.Fetch());
        return worker;
    }

    private bool Flushes(string topic, Action action)
    {
        List<string> paths = [];
        _node.Broker.Machine.Disk.Faults.Flushing = paths.Add;
        action();
        return HasSegmentOf(topic, paths);
    }
}
