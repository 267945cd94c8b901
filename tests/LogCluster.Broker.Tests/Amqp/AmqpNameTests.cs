using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The names of the topics and groups of queues, beside those of Kafka's applications and in ACLs.</summary>
public sealed class AmqpNameTests
{
    private const string Stored = "orders-queue";

    private static readonly (string, string) SecuredListener = ("amqp.listeners", $"SASL_PLAINTEXT://:{AmqpClient.Port}");

    [Theory]
    [InlineData("orders", true)]
    [InlineData("orders", false)]
    [InlineData(Stored, true)]
    public void A_topic_a_consumer_group_and_a_queue_stay_apart(string name, bool isKafkaFirst)
    {
        using var node = new MessageBroker(AmqpNodes.Listener);
        if (!isKafkaFirst)
            node.Broker.RunAmqp(channel => channel.DeclareAsync("orders"));
        node.Create(name);
        Commit(node, name, name);

        UseQueue(node);

        Assert.Empty(node.Read(name));
        Commit(node, name, name);
        Assert.Matches(name == Stored ? "^orders-[0-9a-f]{8}-queue$" : $"^{Stored}$", Assert.Single(TopicsOfQueues(node)));
    }

    [Fact]
    public void A_consumer_group_with_the_name_of_the_topic_keeps_its_offsets()
    {
        using var node = new MessageBroker(AmqpNodes.Listener);
        node.Create("events");
        Commit(node, Stored, "events");
        UseQueue(node);
        Assert.NotEqual(Stored, Assert.Single(TopicsOfQueues(node)));
        Assert.Contains(node.Call(new ListGroupsRequest(), version: 5).Groups, group => group is { GroupId: Stored, GroupType: "classic" });
    }

    [Theory]
    [InlineData("asked for", true)]
    [InlineData("written to", false)]
    [InlineData("configured", false)]
    public void A_queue_adopts_a_topic_that_was_only_asked_for(string use, bool isAdopted)
    {
        using var node = new MessageBroker(AmqpNodes.Listener, ("num.partitions", "3"));
        Assert.Equal([1, 3], node.Call(AskFor(Stored, "events"), version: 12).Topics.Select(topic => topic.Partitions.Count));
        if (use == "written to")
            node.Produce(Stored, new TextRecord("key", "event"));
        if (use == "configured")
            node.Configure(ConfigResource.TopicType, Stored, ("retention.ms", "3600000"));
        node.Restart(isClean: true);
        UseQueue(node);
        Assert.Equal(isAdopted, Assert.Single(TopicsOfQueues(node)) == Stored);
    }

    [Fact]
    public void Without_AMQP_the_name_of_a_missing_topic_means_nothing()
    {
        using var node = new MessageBroker(("num.partitions", "3"));
        Assert.Equal(3, node.Call(AskFor(Stored), version: 12).Topics[0].Partitions.Count);
    }

    [Fact]
    public void An_adopted_topic_has_the_replicas_and_the_settings_of_any_queue()
    {
        using var cluster = AmqpNodes.Three(("default.replication.factor", "1"));
        cluster.World.RunFor(TimeSpan.FromSeconds(1));
        foreach (var id in (int[])[1, 2, 3])
            cluster.Run(id, kafka => kafka.CallAsync(AskFor($"asked{id}-queue"), version: 12));
        foreach (var name in (string[])["asked1", "asked2", "asked3", "orders"])
            cluster.RunAmqp(1, async channel => await channel.FillAsync(await channel.DeclareAsync(name), "job"));
        Assert.All((string[])["asked1-queue", "asked2-queue", "asked3-queue"], topic => Assert.Equal(ShapeOf(Stored), ShapeOf(topic)));

        string ShapeOf(string topic) =>
            $"{cluster.Image.Topics[topic].Partitions[0].Replicas.Length} "
            + string.Join(',', cluster.Image.ConfigsOf(ConfigResource.Topic(topic)).Remove("amqp.queue.id"));
    }

    [Theory]
    [InlineData("orders", 1, false)]
    [InlineData("orders", 1, true)]
    [InlineData("orders-queue", 1, false)]
    [InlineData("x", 249, false)]
    public void The_rights_for_the_name_of_a_queue_are_enough(string word, int repeats, bool isTaken)
    {
        var name = string.Concat(Enumerable.Repeat(word, repeats));
        using var node = new MessageBroker([.. WithLogins, SecuredListener]) { User = "admin" };
        if (isTaken)
            node.Create(Stored);
        foreach (var granted in new[] { name, "dead" })
            node.Grant(Allow(AclOperation.All, Resource.Topic(granted), "shop"), Allow(AclOperation.Read, Resource.Group(granted), "shop"));
        node.Broker.Run(async () =>
        {
            var shop = await node.Broker.OpenAmqpAsync(new("shop", "p"));
            await shop.ConsumeAsync(await shop.DeclareAsync("dead"));
            await shop.DeclareAsync(name, new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = "dead" });
            await shop.FillAsync(name, "job");
            shop.Reject((await shop.GetAsync(name))!, requeue: false);
            Assert.Equal("job", (await shop.NextAsync())["body"]);
            await shop.CallAsync("queue.delete", name);
        });
    }

    [Fact]
    public void A_queue_adopts_no_topic_that_its_creator_may_not_use()
    {
        using var node = new MessageBroker([.. WithLogins, SecuredListener]) { User = "admin" };
        node.Grant(Allow(AclOperation.All, Resource.Topic("orders"), "shop"), Allow(AclOperation.All, Resource.Group("orders"), "shop"));
        node.Call(AskFor(Stored), version: 12);
        node.Wait(1);
        Assert.True(node.Broker.Node.Replicas!.Replication.Image.FindTopic(Stored)!.IsPlaceholder);
        node.Broker.Run(async () => await (await node.Broker.OpenAmqpAsync(new("shop", "p"))).DeclareAsync("orders"));
        Assert.NotEqual(Stored, Assert.Single(TopicsOfQueues(node)));
    }

    [Fact]
    public void The_rights_for_the_topic_of_a_queue_open_nothing_over_AMQP()
    {
        using var node = new MessageBroker([.. WithLogins, SecuredListener]) { User = "admin" };
        node.Grant(Allow(AclOperation.All, Resource.Topic(Stored), "shop"), Allow(AclOperation.All, Resource.Group(Stored), "shop"));
        node.Broker.Run(async () =>
        {
            await (await node.Broker.OpenAmqpAsync(new("admin", "p"))).DeclareAsync("orders");
            Assert.Equal(403, await (await node.Broker.OpenAmqpAsync(new("shop", "p"))).GetAsync("orders").RefusalAsync());
        });
    }

    private static MetadataRequest AskFor(params string[] topics) =>
        new()
        {
            AllowAutoTopicCreation = true,
            Topics = [.. topics.Select(name => new MetadataRequest.MetadataRequestTopic { Name = name })],
        };

    private static void UseQueue(MessageBroker node) =>
        node.Broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("orders"), "job");
            Assert.Equal(["job"], await channel.DrainAsync("orders"));
        });

    private static IEnumerable<string> TopicsOfQueues(MessageBroker node) =>
        from settings in node.Broker.Node.Replicas!.Replication.Image.Configs
        where settings.Key.Type == ConfigResource.TopicType && settings.Value.ContainsKey("amqp.queue.id")
        select settings.Key.Name;

    private static void Commit(MessageBroker node, string group, string topic)
    {
        node.Call(new FindCoordinatorRequest { Key = group }, version: 3);
        node.Wait(1);
        var commit = new OffsetCommitRequest { GroupId = group, Topics = [new() { Name = topic, Partitions = [new()] }] };
        Assert.Equal(ErrorCode.None, node.Call(commit, version: 8).Topics[0].Partitions[0].ErrorCode);
    }
}
