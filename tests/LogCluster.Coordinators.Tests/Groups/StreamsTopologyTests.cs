using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Tests.Groups;

public sealed class StreamsTopologyTests
{
    private readonly StreamsGroupHeartbeatRequest.StreamsTopology _declared = TestTopology.Counting();

    private TopologyLayout Layout(MetadataImage image) => TopologyLayout.Of(StreamsTopology.From(_declared), image);

    [Fact]
    public void Internal_topics_follow_the_widest_source()
    {
        _declared.Subtopologies[0].SourceTopics.Add("u");
        var topics = Layout(MetadataImage.Empty.WithTopic("t", 3).WithTopic("u", 5)).TopicsToCreate();
        Assert.Equal(
            [("shuffle", 5, -1, 0), ("store", 5, -1, 1)],
            topics.Select(topic => (topic.Name, topic.NumPartitions, (int)topic.ReplicationFactor, topic.Configs.Count))
        );
    }

    [Fact]
    public void A_joined_repartition_topic_adapts_unless_it_has_its_own_number()
    {
        var join = _declared.Subtopologies[1];
        (join.SourceTopics, join.CopartitionGroups) = (["u"], [new() { SourceTopics = [0], RepartitionSourceTopics = [0] }]);
        var image = MetadataImage.Empty.WithTopic("t", 5).WithTopic("u", 2);
        Assert.Equal([2, 2], Layout(image).TopicsToCreate().Select(topic => topic.NumPartitions));
        join.RepartitionSourceTopics[0].Partitions = 3;
        Assert.Equal(StreamsStatusCode.IncorrectlyPartitionedTopics, Layout(image).Problem?.Code);
        Assert.Empty(Layout(image).TopicsToCreate());
    }

    [Fact]
    public void A_source_that_outgrew_its_internal_topics_leaves_no_tasks()
    {
        var layout = Layout(MetadataImage.Empty.WithCountingTopics(2).WithTopic("t", 3));
        Assert.Equal(StreamsStatusCode.IncorrectlyPartitionedTopics, layout.Problem?.Code);
        Assert.Empty(layout.Tasks(onlyStateful: false));
    }

    [Fact]
    public void Topologies_that_can_never_run_are_invalid()
    {
        Action<List<StreamsGroupHeartbeatRequest.Subtopology>>[] mistakes =
        [
            parts => parts[0].SourceTopics = ["__consumer_offsets"],
            parts => parts[0].SourceTopics = ["no name"],
            parts => parts[0].SourceTopics = [],
            parts => parts[0].SubtopologyId = "1",
            parts => parts[1].SourceTopics = parts[0].SourceTopics,
            parts => parts[1].RepartitionSourceTopics[0].Partitions = -5,
            parts => parts[0].CopartitionGroups = [new() { SourceTopics = [1] }],
            parts => parts[1].StateChangelogTopics[0].Partitions = 1,
            parts => (parts[0].RepartitionSinkTopics, parts[1].RepartitionSinkTopics) = ([], ["shuffle"]),
        ];
        Assert.All(mistakes, mistake =>
        {
            var topology = TestTopology.Counting();
            mistake(topology.Subtopologies);
            Assert.Equal(ErrorCode.StreamsInvalidTopology, StreamsTopology.From(topology).Validate()?.Code);
        });
    }

    [Theory]
    [InlineData("2", "3", 3)]
    [InlineData("3", "2", 5)]
    [InlineData("2", "10", 3)]
    [InlineData("2", "11", 5)]
    public void A_topic_with_two_writers_follows_the_one_that_Kafka_visits_first_or_stays_as_wide_as_it_is(
        string narrow,
        string wide,
        int count
    )
    {
        _declared.Subtopologies[0].SubtopologyId = narrow;
        _declared.Subtopologies.Add(
            new()
            {
                SubtopologyId = wide,
                SourceTopics = ["u"],
                RepartitionSinkTopics = ["shuffle"],
            }
        );
        var image = MetadataImage.Empty.WithTopic("t", 3).WithTopic("u", 5);
        Assert.Equal([count, count], Layout(image).TopicsToCreate().Select(topic => topic.NumPartitions));
        Assert.Null(Layout(image.WithTopic("shuffle", count).WithTopic("store", count)).Problem);
        Assert.Null(Layout(image.WithTopic("shuffle", 5).WithTopic("store", 5)).Problem);
        Assert.Equal(StreamsStatusCode.IncorrectlyPartitionedTopics, Layout(image.WithTopic("shuffle", 4)).Problem?.Code);
    }
}
