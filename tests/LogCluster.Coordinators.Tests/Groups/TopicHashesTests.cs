using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>A group keeps its epoch during a migration or rollback only if both coordinators compute the same hash.</summary>
public sealed class TopicHashesTests
{
    /// <summary>The value that Apache Kafka 4.4.0 computes for the same metadata.</summary>
    private const long KafkaHash = -1386166352638081896;

    private readonly MetadataImageBuilder _metadata = new();

    [Fact]
    public void The_hash_equals_that_of_Kafka_and_follows_the_racks()
    {
        _metadata.Apply(new RegisterBrokerRecord { BrokerId = 1, Rack = "west" });
        _metadata.Apply(new RegisterBrokerRecord { BrokerId = 3, Rack = null });
        AddTopic("orders", new(7, 1));
        AddTopic("clicks", new(7, 2));
        Assert.NotEqual(KafkaHash, HashOf(_metadata.Build(1)));

        _metadata.Apply(new RegisterBrokerRecord { BrokerId = 2, Rack = "east" });
        Assert.Equal(KafkaHash, HashOf(_metadata.Build(2)));
    }

    private static long HashOf(MetadataImage image) => TopicHashes.Of([image.Topics["orders"], image.Topics["clicks"]], image);

    private void AddTopic(string name, Uuid id)
    {
        _metadata.Apply(new TopicRecord { Name = name, TopicId = id });
        for (var index = 0; index < 20; index++)
            _metadata.Apply(
                new PartitionRecord
                {
                    TopicId = id,
                    PartitionId = index,
                    Replicas = [1, 2, 3, 4],
                    Isr = [1],
                }
            );
    }
}
