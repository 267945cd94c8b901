using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Kafka's administration on the queue jobs, which has two messages.</summary>
[Trait("Category", "Slow")]
public sealed class AmqpAdministrationTests : IDisposable
{
    private const string Jobs = "jobs-queue";
    private const string IdKey = "amqp.queue.id";
    private const sbyte Topic = ConfigResource.TopicType;
    private const sbyte Group = ConfigResource.GroupType;

    private readonly MessageBroker _node = new(AmqpNodes.Listener);

    public AmqpAdministrationTests() =>
        _node.Broker.RunAmqp(async channel => await channel.FillAsync(await channel.DeclareAsync("jobs"), "first", "second"));

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(Topic, "retention.ms", "1000")]
    [InlineData(Topic, "retention.bytes", "1")]
    [InlineData(Topic, "cleanup.policy", "compact")]
    [InlineData(Topic, "flush.policy", null)]
    [InlineData(Topic, "message.timestamp.type", "CreateTime")]
    [InlineData(Topic, "unclean.leader.election.enable", "true")]
    [InlineData(Topic, IdKey, "other")]
    [InlineData(Group, IdKey, "")]
    public void A_setting_that_the_queue_needs_can_be_neither_changed_nor_removed(sbyte type, string key, string? value)
    {
        Assert.Equal(ErrorCode.InvalidConfig, Alter(type, Jobs, key, value));
        Assert.Equal(ErrorCode.InvalidConfig, Alter(type, Jobs, key, null));
    }

    [Fact]
    public void The_states_of_queues_get_no_limit_of_their_size() =>
        Assert.Equal(ErrorCode.InvalidConfig, Alter(Topic, "__share_group_state", "retention.bytes", "1000"));

    [Fact]
    public void Other_settings_change_and_a_topic_under_a_queue_keeps_its_own()
    {
        _node.Create("events");
        _node.Broker.RunAmqp(channel => channel.DeclareAsync("view", new() { ["x-topic"] = "events" }));
        _node.Configure(Topic, Jobs, ("segment.ms", "60000"), ("retention.ms", "-1"));
        _node.Configure(Topic, "events", ("retention.ms", "1000"));
        Assert.Equal(ErrorCode.None, _node.Trim("events", -1));
    }

    [Theory]
    [InlineData(Topic)]
    [InlineData(Group)]
    public void Only_a_request_that_names_the_id_takes_it_from_a_held_queue(sbyte type)
    {
        _node.Configure(Group, Jobs, ("consumption.held", "true"));
        var replacement = new AlterConfigsRequest { Resources = [new() { ResourceType = type, ResourceName = Jobs }] };
        Assert.Equal(ErrorCode.InvalidConfig, _node.Call(replacement, version: 2).Responses[0].ErrorCode);
        Assert.Equal(ErrorCode.None, Alter(type, Jobs, IdKey, null));
        Assert.Equal(type == Topic, Alter(Topic, Jobs, "retention.ms", "1000") == ErrorCode.None);
    }

    [Fact]
    public void No_client_gives_a_topic_or_a_group_to_a_queue()
    {
        _node.Create("events");
        Assert.Equal(ErrorCode.InvalidConfig, Alter(Topic, "events", IdKey, "mine"));
        Assert.Equal(ErrorCode.InvalidConfig, Alter(Group, "billing", IdKey, "mine"));
        var copy = new CreateTopicsRequest.CreatableTopic
        {
            Name = "copy",
            NumPartitions = 1,
            ReplicationFactor = 1,
            Configs = [new() { Name = IdKey, Value = "mine" }],
        };
        Assert.Equal(ErrorCode.InvalidConfig, _node.Call(new CreateTopicsRequest { Topics = [copy] }, version: 7).Topics[0].ErrorCode);
    }

    [Fact]
    public void The_topic_of_a_delayed_exchange_keeps_its_route()
    {
        _node.Broker.RunAmqp(channel =>
            channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" })
        );
        Assert.Equal(ErrorCode.InvalidConfig, Alter(Topic, "later-delayed", "exchange.bindings", "elsewhere"));
        Assert.Equal(ErrorCode.InvalidConfig, Alter(Topic, "later-delayed", "exchange.deduplication.window.ms", "1000"));
        _node.Configure(Topic, "later-delayed", ("exchange.bindings", "later-due"), ("retention.ms", "60000"));
    }

    [Fact]
    public void Records_partitions_and_offsets_stay()
    {
        Assert.Equal(ErrorCode.PolicyViolation, _node.Trim(Jobs, -1));
        var growth = new CreatePartitionsRequest
        {
            Topics =
            [
                new()
                {
                    Name = Jobs,
                    Count = 2,
                    Assignments = null,
                },
            ],
        };
        Assert.Equal(ErrorCode.InvalidPartitions, _node.Call(growth, version: 3).Results[0].ErrorCode);
        Assert.Equal(
            ErrorCode.NonEmptyGroup,
            _node.Call(new DeleteGroupsRequest { GroupsNames = [Jobs] }, version: 2).Results[0].ErrorCode
        );
        var deletion = new DeleteShareGroupOffsetsRequest { GroupId = Jobs, Topics = [new() { TopicName = Jobs }] };
        Assert.Equal(ErrorCode.NonEmptyGroup, _node.Call(deletion, version: 0).ErrorCode);
        _node.Broker.RunAmqp(async channel => Assert.Equal(["first", "second"], await channel.DrainAsync("jobs")));
    }

    [Theory]
    [InlineData("__amqp_topology")]
    [InlineData("__share_group_state")]
    [InlineData("__consumer_offsets")]
    public void An_internal_topic_stays_until_the_last_queue_has_gone_with_its_topic(string name)
    {
        Assert.Equal(ErrorCode.PolicyViolation, Delete(name));
        Assert.Equal(ErrorCode.None, Delete(Jobs));
        _node.Wait(5);
        _node.Broker.RunAmqp(async channel => Assert.Equal(404, await channel.CountAsync("jobs").RefusalAsync()));
        Assert.Equal(ErrorCode.None, Delete(name));
    }

    [Theory]
    [InlineData("hold")]
    [InlineData("close")]
    [InlineData("crash")]
    public void A_reset_waits_until_the_consumers_are_held_or_gone(string end)
    {
        AmqpChannel consumer = null!;
        _node.Broker.RunAmqp(channel => (consumer = channel).ConsumeAsync("jobs", prefetch: 1));
        _node.Wait(1);
        Assert.Equal(ErrorCode.NonEmptyGroup, Reset());
        if (end == "hold")
            _node.Configure(Group, Jobs, ("consumption.held", "true"));
        else if (end == "close")
            _node.Broker.Run(consumer.CloseAsync);
        else
            _node.Restart();
        _node.Wait(30);
        Assert.Equal(ErrorCode.None, Reset());
        _node.Wait(5);
        _node.Broker.RunAmqp(async channel => Assert.Equal(0, await channel.CountAsync("jobs")));
    }

    [Fact]
    public void A_node_gives_a_group_to_its_queue_and_takes_it_back_through_another_controller()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, channel => channel.DeclareAsync("first"));
        var leader = cluster.Image.FindTopic("__amqp_topology")!.Partitions[0].Leader.Value;
        foreach (var stopped in new[] { leader, (leader % 3) + 1 })
        {
            cluster.Stop(stopped);
            cluster.Start(stopped);
            cluster.World.RunFor(TimeSpan.FromSeconds(20));
            cluster.RunAmqp(1, async channel => await channel.CallAsync("queue.delete", await channel.DeclareAsync("jobs")));
            Assert.Empty(cluster.Image.ConfigsOf(new(Group, Jobs)));
        }
    }

    private ErrorCode Reset()
    {
        var request = new AlterShareGroupOffsetsRequest
        {
            GroupId = Jobs,
            Topics = [new() { TopicName = Jobs, Partitions = [new() { StartOffset = 2 }] }],
        };
        return _node.Call(request, version: 0).ErrorCode;
    }

    private ErrorCode Delete(string topic) =>
        _node.Call(new DeleteTopicsRequest { TopicNames = [topic] }, version: 5).Responses[0].ErrorCode;

    /// <summary>A null value removes the key.</summary>
    private ErrorCode Alter(sbyte type, string name, string key, string? value)
    {
        var resource = new IncrementalAlterConfigsRequest.AlterConfigsResource { ResourceType = type, ResourceName = name };
        resource.Configs.Add(
            new()
            {
                Name = key,
                Value = value,
                ConfigOperation = (sbyte)(value is null ? 1 : 0),
            }
        );
        return _node.Call(new IncrementalAlterConfigsRequest { Resources = [resource] }, version: 1).Responses[0].ErrorCode;
    }
}
