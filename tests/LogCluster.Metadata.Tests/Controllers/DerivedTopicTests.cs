using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Metadata.Tests.Controllers;

/// <summary>A derived topic is at least as durable as each of its sources.</summary>
public sealed class DerivedTopicTests
{
    private const string Retries = "g.rmq.retry";
    private const string DelayedRetries = "g.rmq.retry.rmq.delayed";
    private const string SourcesKey = "rocketmq.source.topics";
    private const string Flush = "flush.policy";
    private const string Unclean = "unclean.leader.election.enable";

    private readonly ControllerFixture _cluster = ControllerFixture.WithBrokers(3);

    public DerivedTopicTests()
    {
        _cluster.Create("first");
        _cluster.Create(Retries, ("rocketmq.managed", "true"), (SourcesKey, "first"));
        _cluster.Create(DelayedRetries, ("rocketmq.managed", "true"), ("exchange.type", "fanout"), ("exchange.bindings", Retries));
    }

    /// <summary>A durable setting of a source, and the setting that it requires on a derived topic.</summary>
    public static TheoryData<string, string, string, string> Settings =>
        new()
        {
            { Flush, "group", Flush, "group" },
            { "flush.messages", "1", Flush, "group" },
            { MinInSync.Key, "3", MinInSync.Key, "3" },
            { Unclean, "false", Unclean, "false" },
        };

    [Theory]
    [MemberData(nameof(Settings))]
    public void A_source_that_becomes_durable_raises_its_derived_topics_at_once(string key, string value, string raised, string to)
    {
        Assert.Equal(ErrorCode.None, _cluster.Configure("first", key, value));
        AssertBothHave(raised, to);
    }

    [Theory]
    [MemberData(nameof(Settings))]
    public void A_further_source_raises_the_derived_topics_at_once(string key, string value, string raised, string to)
    {
        _cluster.Create("second", (key, value));
        AssertBothHave(raised, null);
        _cluster.Configure(Retries, SourcesKey, "first,second", isOfNode: true);
        AssertBothHave(raised, to);
    }

    [Theory]
    [MemberData(nameof(Settings))]
    public void A_recreated_source_and_a_new_derived_topic_are_compared_too(string key, string value, string raised, string to)
    {
        _cluster.Run(_cluster.Controller.DeleteTopics(new DeleteTopicsRequest { TopicNames = ["first"] }));
        _cluster.Create("first", (key, value));
        AssertBothHave(raised, to);
        _cluster.Create("h.rmq.dlq", ("rocketmq.managed", "true"), (SourcesKey, "missing,first"));
        Assert.Equal(to, ValueOf("h.rmq.dlq", raised));
    }

    [Theory]
    [InlineData(Flush, "async", "group")]
    [InlineData(MinInSync.Key, "1", "2")]
    [InlineData(Unclean, "true", "false")]
    public void A_client_may_lower_a_derived_topic_only_as_far_as_its_sources(string key, string weak, string strong)
    {
        Assert.Equal(ErrorCode.InvalidConfig, _cluster.Configure(Retries, key, weak));
        Assert.Equal(ErrorCode.None, _cluster.Configure("first", key, weak));
        Assert.Equal(ErrorCode.None, _cluster.Configure(Retries, key, weak));
        Assert.Equal(weak, ValueOf(Retries, key));
        Assert.Equal(ErrorCode.None, _cluster.Configure("first", key, null));
        Assert.Equal(strong, ValueOf(Retries, key));
    }

    [Fact]
    public void A_higher_cluster_wide_minimum_raises_a_derived_topic_with_its_own_value()
    {
        _cluster.Configure(Retries, MinInSync.Key, "2");
        _cluster.Configure(ConfigResource.AllBrokers, MinInSync.Key, "3");
        Assert.Equal("3", ValueOf(Retries, MinInSync.Key));
    }

    [Fact]
    public void A_less_durable_topic_from_an_earlier_release_is_raised_once_it_is_visible()
    {
        var retries = ConfigResource.Topic(Retries);
        _cluster.Apply(retries.ToRecord(MetadataImage.RestoreIncompleteKey, "true"));
        _cluster.Apply(retries.ToRecord(Flush, "async"));
        _cluster.Pass(1_100);
        Assert.Equal("async", ValueOf(Retries, Flush));
        _cluster.Apply(retries.ToRecord(MetadataImage.RestoreIncompleteKey, null));
        _cluster.Pass(1_100);
        AssertBothHave(Flush, "group");
        var offset = _cluster.Offset;
        _cluster.Pass(1_100);
        Assert.Equal(offset, _cluster.Offset);
    }

    [Fact]
    public void A_new_minimum_waits_for_a_leader_because_it_clears_the_eligible_leader_replicas()
    {
        foreach (var broker in (int[])[1, 2, 3])
            _cluster.Fence(broker);
        var eligible = _cluster.Partition(Retries).EligibleLeaderReplicas;
        _cluster.Configure("first", MinInSync.Key, "3");
        Assert.NotEmpty(eligible);
        Assert.Equal(eligible, _cluster.Partition(Retries).EligibleLeaderReplicas);
        _cluster.Heartbeat(3);
        _cluster.Pass(1_100);
        AssertBothHave(MinInSync.Key, "3");
    }

    private string? ValueOf(string topic, string key) => _cluster.Image.ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(key);

    private void AssertBothHave(string key, string? value) =>
        Assert.Equal((value, value), (ValueOf(Retries, key), ValueOf(DelayedRetries, key)));
}
