using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>Tries the controller's operations on each kind of topic in each availability.</summary>
public sealed class TopicAvailabilityTests
{
    private static readonly (string Name, (string, string)[] Settings)[] Topics =
    [
        ("t", []),
        ("router", [("exchange.type", "fanout")]),
        ("mails-queue", [("amqp.queue.id", "1")]),
        ("later-delayed", [("amqp.queue.id", "2"), ("exchange.type", "fanout")]),
        ("t.rmq.delayed", [("rocketmq.managed", "true"), ("exchange.type", "fanout")]),
        ("g.rmq.retry", [("rocketmq.managed", "true")]),
        ("g.rmq.dlq", [("rocketmq.managed", "true")]),
        ("dlq.t.g.auto", []),
    ];

    private readonly ControllerFixture _cluster = ControllerFixture.WithBrokers(1);

    /// <summary>Each result lists the error codes for the <see cref="Topics"/>.</summary>
    [Theory]
    [InlineData(TopicAvailability.Open, "0 0 0 0 0 0 0 0", "0 37 37 37 37 37 37 0", "0 0 0 0 44 0 0 0", 0)]
    [InlineData(TopicAvailability.Restoring, "0 0 0 0 0 0 0 0", "0 37 37 37 37 37 37 0", "0 0 0 0 0 0 0 0", 0)]
    [InlineData(TopicAvailability.StandbyCopy, "44 44 44 44 44 44 44 44", "44 44 44 44 44 44 44 44", "44 44 44 44 44 44 44 44", 44)]
    [InlineData(TopicAvailability.Fenced, "0 0 0 0 0 0 0 0", "44 44 44 44 44 44 44 44", "0 0 0 0 44 0 0 0", 44)]
    public void The_availability_adds_its_restrictions_to_every_kind(
        TopicAvailability availability,
        string configure,
        string addPartitions,
        string delete,
        int create
    )
    {
        foreach (var (name, settings) in Topics)
            Assert.Equal(ErrorCode.None, _cluster.Create(name, settings));
        Enter(availability);
        var roles = Topics.Select(topic => _cluster.Image.RoleOf(topic.Name)).ToList();
        Assert.Equal(Enum.GetValues<TopicKind>().Except([TopicKind.System]), roles.Select(role => role.Kind));
        Assert.All(roles, role => Assert.Equal(availability, role.Availability));

        Assert.Equal(create, (int)_cluster.Create("new"));
        Assert.Equal(configure, TryAll(topic => _cluster.Configure(topic, "segment.ms", "60000")));
        Assert.Equal(addPartitions, TryAll(AddPartition));
        Assert.Equal(
            delete,
            TryAll(topic => _cluster.Controller.DeleteTopics(new DeleteTopicsRequest { TopicNames = [topic] }).Reply.Responses[0].ErrorCode)
        );
    }

    [Fact]
    public void A_topic_that_violates_a_rule_retains_its_value_and_accepts_other_changes()
    {
        _cluster.Create("mails-queue", ("amqp.queue.id", "1"), ("retention.ms", "1000"));
        _cluster.Create("router", ("exchange.type", "fanout"), ("exchange.bindings", "t.rmq.delayed"));
        _cluster.Create("t.rmq.delayed", ("rocketmq.managed", "true"), ("exchange.type", "fanout"));
        Assert.Equal(ErrorCode.None, _cluster.Configure("mails-queue", "segment.ms", "60000"));
        Assert.Equal(ErrorCode.None, _cluster.Configure("router", "segment.ms", "60000"));
        Assert.Equal(ErrorCode.InvalidConfig, _cluster.Configure("mails-queue", "retention.ms", "2000"));
    }

    [Fact]
    public void A_role_is_derived_without_allocation()
    {
        foreach (var (name, settings) in Topics)
            _cluster.Create(name, settings);
        var image = _cluster.Image;
        Ask();
        var before = GC.GetAllocatedBytesForCurrentThread();
        Ask();
        Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());

        void Ask()
        {
            foreach (var (name, _) in Topics)
                _ = image.RoleOf(name).Refuses(TopicOperation.Produce, Exemption.CommitOrCancel);
        }
    }

    private static string TryAll(Func<string, ErrorCode> attempt) => string.Join(' ', Topics.Select(topic => (int)attempt(topic.Name)));

    private void Enter(TopicAvailability availability)
    {
        if (availability == TopicAvailability.Restoring)
        {
            foreach (var (name, _) in Topics)
                _cluster.Apply(ConfigResource.Topic(name).ToRecord(MetadataImage.RestoreIncompleteKey, "true"));
        }
        else if (availability != TopicAvailability.Open)
        {
            var state = new StandbyState { Role = availability == TopicAvailability.Fenced ? StandbyRole.Fenced : StandbyRole.Following };
            _cluster.Apply(ConfigResource.AllBrokers.ToRecord(StandbyKeys.State, StandbyKeys.Encode(state)));
        }
    }

    private ErrorCode AddPartition(string topic)
    {
        var wanted = new CreatePartitionsRequest.CreatePartitionsTopic
        {
            Name = topic,
            Count = 2,
            Assignments = null,
        };
        return _cluster.Run(_cluster.Controller.CreatePartitions(new() { Topics = [wanted] })).Results[0].ErrorCode;
    }
}
