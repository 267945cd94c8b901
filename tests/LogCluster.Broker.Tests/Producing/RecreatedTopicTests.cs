using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>A topic is deleted and created again under its name, through a broker that is not the active controller.</summary>
public sealed class RecreatedTopicTests
{
    [Fact]
    public void Records_acknowledged_right_after_the_creation_are_in_the_new_topic()
    {
        using var cluster = TestCluster.Combined(3);
        var asked = (cluster.ActiveController() % 3) + 1;
        cluster.Run(asked, async connection =>
        {
            // The connection is a running consumer, so each topic continues its predecessor.
            var storedCount = 0;
            for (var round = 0; round < 20; round++)
            {
                await connection.CreateTopicAsync("t");
                var produced = await connection.ProduceAsync("t", Batches.Of("a"));
                if (produced.ErrorCode == ErrorCode.None)
                {
                    Assert.Equal(storedCount++, produced.BaseOffset);
                    await cluster.Delay(TimeSpan.FromMilliseconds(200));
                    var fetched = await connection.CallAsync(Fetch(12, "t", Uuid.Zero, produced.BaseOffset), version: 12);
                    Assert.True(fetched.Responses[0].Partitions[0].Records.Length > 0);
                }

                await connection.DeleteTopicAsync("t");
            }
        });
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(3, false)]
    [InlineData(3, true)]
    public void Running_consumers_get_all_new_records_from_any_old_position(int nodeCount, bool restarts)
    {
        using var cluster = TieredCluster.Create(nodeCount);
        cluster.Run(1, async connection =>
        {
            using var consumer = await StartConsumerAsync(cluster);
            await connection.DeleteTopicAsync(TieredCluster.Name);
        });
        for (var id = 1; restarts && id <= nodeCount; id++)
        {
            cluster.Stop(id);
            cluster.Start(id);
        }

        cluster.Run(async () =>
        {
            await cluster.CreatePlainAsync();
            await cluster.FillAsync(5, 13);
            foreach (var position in (int[])[0, 2, 5])
                Assert.Equal(TieredCluster.ValuesOf(5, 13), await cluster.ReadAsync(position));
        });
        Assert.Equal(5, cluster.Image.Topics[TieredCluster.Name].Partitions[0].FirstOffset);
        Assert.Empty(cluster.Failures);
    }

    [Fact]
    public void A_topic_restarts_at_zero_once_its_consumers_have_closed()
    {
        using var cluster = TieredCluster.Create(1);
        cluster.Run(1, async connection =>
        {
            using (await StartConsumerAsync(cluster))
            {
                await connection.DeleteTopicAsync(TieredCluster.Name);
                await cluster.CreatePlainAsync();
                await cluster.ReadAsync();
            }

            await cluster.Delay(TimeSpan.FromMilliseconds(100));
            await connection.DeleteTopicAsync(TieredCluster.Name);
            await cluster.CreatePlainAsync();
            Assert.Equal(0, (await connection.ProduceAsync(TieredCluster.Name, Batches.Of("a"))).BaseOffset);
        });
    }

    [Theory]
    [InlineData(1, "t", false, 2)]
    [InlineData(3, "t", false, 2)]
    [InlineData(1, "t", true, 0)]
    [InlineData(1, "other", false, 0)]
    public void A_group_member_is_a_running_consumer_without_a_fetch_since_the_restart(int nodeCount, string topic, bool leaves, long first)
    {
        using var cluster = TestCluster.Combined(nodeCount, ("offsets.topic.num.partitions", "1"));
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(topic);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            using var leader = await cluster.ConnectAsync(cluster.Image.Topics[topic].Partitions[0].Leader.Value);
            await leader.ProduceAsync(topic, Batches.Of("a", "b"));
            await connection.FindCoordinatorAsync("g");
            using var coordinator = await cluster.ConnectAsync(cluster.Image.Topics["__consumer_offsets"].Partitions[0].Leader.Value);
            var joined = await coordinator.JoinAloneAsync("g");
            if (leaves)
                await coordinator.CallAsync(new LeaveGroupRequest { GroupId = "g", MemberId = joined.MemberId }, version: 2);
        });
        for (var id = 1; id <= nodeCount; id++)
        {
            cluster.Stop(id);
            cluster.Start(id);
        }

        cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync(topic);
            await connection.CreateTopicAsync(topic);
        });
        Assert.Equal(first, cluster.Image.Topics[topic].Partitions[0].FirstOffset);
    }

    [Fact]
    public void A_topic_continues_while_its_groups_are_unknown()
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.Run(1, async connection =>
        {
            var offsets = CreateTopic("__consumer_offsets", partitions: -1);
            (offsets.Topics[0].ReplicationFactor, offsets.Topics[0].Assignments) = (-1, [new() { BrokerIds = [2] }]);
            await connection.CallAsync(offsets, CreateTopicsVersion);
            await trial.PutAsync();
        });
        trial.Cluster.Stop(2);
        trial.Cluster.Run(1, async connection =>
        {
            await connection.DeleteTopicAsync("t");
            await connection.CreateTopicAsync("t");
        });
        Assert.Equal(1, trial.Cluster.Image.Topics["t"].Partitions[0].FirstOffset);
    }

    [Fact]
    public void Each_deletion_with_an_unknown_end_leaves_a_further_gap()
    {
        using var trial = new Trial([1, 2], []);
        var request = CreateTopic("lost", partitions: -1);
        (request.Topics[0].ReplicationFactor, request.Topics[0].Assignments) = (-1, [new() { BrokerIds = [2] }]);
        for (var round = 0; round < 3; round++)
        {
            trial.Cluster.Run(() => trial.CallAsync(request, CreateTopicsVersion));
            Assert.Equal(round * (long)OffsetGaps.Default, trial.Cluster.Image.Topics["lost"].Partitions[0].FirstOffset);
            trial.Cluster.Stop(2);
            trial.Cluster.Run(1, async connection =>
            {
                await connection.FindCoordinatorAsync("g");
                var join = GroupRequests.Join($"g{round}");
                join.Protocols[0].Metadata = GroupRequests.Subscription("lost");
                await connection.JoinAsync(join);
                await connection.DeleteTopicAsync("lost");
            });
            trial.Cluster.Start(2);
        }
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(3, 1)]
    [InlineData(2, 2)]
    public void A_partition_continues_although_topics_in_between_lacked_it(int recreationCount, int lastPartitionCount)
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("t", partitions: 2);
            await connection.CallAsync(Produce(12, "t", Uuid.Zero, Batches.Of("a", "b"), partition: 1), version: 12);
            await connection.CallAsync(Fetch(12, "t", Uuid.Zero, offset: 0), version: 12);
            for (var round = 1; round <= recreationCount; round++)
            {
                await connection.DeleteTopicAsync("t");
                await connection.CreateTopicAsync("t", round == recreationCount ? lastPartitionCount : 1);
            }

            await connection.CallAsync(
                new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "t",
                            Count = 3,
                            Assignments = null,
                        },
                    ],
                },
                3
            );
        });
        Assert.Equal([0, 2, 0], cluster.Image.Topics["t"].Partitions.Values.Select(partition => partition.FirstOffset));
    }

    [Fact]
    public void Consumers_cannot_pass_the_stored_end_until_a_deletion_has_failed()
    {
        using var cluster = TieredCluster.Create(1);
        cluster.Run(1, async connection =>
        {
            using var consumer = await StartConsumerAsync(cluster);
            var request = new EndTopicReadsRequest { TopicIds = [cluster.Image.Topics[TieredCluster.Name].Id] };
            Assert.Equal([5], (await cluster.Node(1).Services!.DeletionSurvey.EndReadsAsync(request)).Topics.Single().EndOffsets);
            await cluster.FillAsync(5, 6);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await consumer.FetchAsync(5)).ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(11));
            Assert.Equal(TieredCluster.ValuesOf(5, 6), await cluster.ReadAsync(5));
        });
    }

    [Fact]
    public void The_stored_ends_are_bounded_and_survive_a_snapshot()
    {
        var builder = new MetadataImageBuilder();
        for (var number = 1; number <= 1_500; number++)
            Add(builder, $"t{number}", number, hadReaders: number == 1);

        var loaded = new MetadataImageBuilder();
        foreach (var record in MetadataImageRecords.Of(builder.Build(0)))
            loaded.Apply(MetadataRecordCodec.Read(MetadataRecordCodec.Write(record)));

        var stored = loaded.Build(0).DeletedTopics.Topics.Select(topic => (int)topic.EndOffsets.Single());
        Assert.Equal([1, .. Enumerable.Range(502, 999)], stored);
    }

    [Theory]
    [InlineData(999, true, 1, true)]
    [InlineData(1_000, true, 1, false)]
    [InlineData(1_000, false, 1, true)]
    [InlineData(9, true, 10_000, true)]
    [InlineData(10, true, 10_000, false)]
    public void Only_later_topics_with_consumers_displace_a_topic_with_consumers(
        int laterCount,
        bool hadReaders,
        int partitionCount,
        bool isStored
    )
    {
        var builder = new MetadataImageBuilder();
        Add(builder, "t", number: 1, hadReaders: true);
        for (var number = 2; number <= laterCount + 1; number++)
            Add(builder, $"t{number}", number, hadReaders, partitionCount);

        var stored = builder.Build(0).DeletedTopics;
        Assert.Equal(isStored, stored.FindLast("t") is not null);
        Assert.NotNull(stored.FindLast($"t{laterCount + 1}"));
        Assert.InRange(stored.Topics.Count, 1, 1_000);
    }

    [Fact]
    public void A_displaced_deletion_does_not_reveal_an_earlier_one_of_that_name()
    {
        var builder = new MetadataImageBuilder();
        Add(builder, "t", number: 1, hadReaders: true);
        Add(builder, "t", number: 2, hadReaders: false);
        for (var number = 3; number <= 1_001; number++)
            Add(builder, $"t{number}", number, hadReaders: true);
        Assert.Null(builder.Build(0).DeletedTopics.FindLast("t"));
    }

    private static void Add(MetadataImageBuilder builder, string name, int number, bool hadReaders, int partitionCount = 1)
    {
        var topic = new NoOpRecord.DeletedTopic
        {
            Name = name,
            TopicId = new(1, (ulong)number),
            HadReaders = hadReaders,
            EndOffsets = [.. Enumerable.Repeat<long>(number, partitionCount)],
        };
        builder.Apply(new NoOpRecord { DeletedTopics = [topic] });
    }

    /// <summary>Creates the topic with five records, and returns a connection that has fetched from it.</summary>
    private static async Task<TestConnection> StartConsumerAsync(TestCluster cluster)
    {
        await cluster.CreatePlainAsync();
        await cluster.FillAsync(0, 5);
        var consumer = await cluster.ConnectAsync(cluster.Leader());
        await consumer.FetchAsync(0);
        return consumer;
    }
}
