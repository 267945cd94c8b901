using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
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

    [Fact]
    public void A_partition_that_is_added_later_continues_too()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("t", partitions: 2);
            await connection.CallAsync(Produce(12, "t", Uuid.Zero, Batches.Of("a", "b"), partition: 1), version: 12);
            await connection.CallAsync(Fetch(12, "t", Uuid.Zero, offset: 0), version: 12);
            await connection.DeleteTopicAsync("t");
            await connection.CreateTopicAsync("t");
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
            Assert.Equal([5], cluster.Node(1).Services!.DeletionSurvey.EndReads(request).Topics.Single().EndOffsets);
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
        {
            var topic = new NoOpRecord.DeletedTopic
            {
                Name = $"t{number}",
                TopicId = new(1, (ulong)number),
                HadReaders = number == 1,
                EndOffsets = [number],
            };
            builder.Apply(new NoOpRecord { DeletedTopics = [topic] });
        }

        var loaded = new MetadataImageBuilder();
        foreach (var record in MetadataImageRecords.Of(builder.Build(0)))
            loaded.Apply(MetadataRecordCodec.Read(MetadataRecordCodec.Write(record)));

        var stored = loaded.Build(0).DeletedTopics.Topics.Select(topic => (int)topic.EndOffsets.Single());
        Assert.Equal([1, .. Enumerable.Range(502, 999)], stored);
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
