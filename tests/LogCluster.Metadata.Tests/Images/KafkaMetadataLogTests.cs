using LogCluster.Core;
using LogCluster.Golden;
using LogCluster.Golden.DataDirectories;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.Metadata.Tests.Images;

/// <summary>Replays a metadata log that Kafka wrote, and compares the image with what Kafka reported.</summary>
public sealed class KafkaMetadataLogTests
{
    [Fact]
    public void The_image_has_the_topics_and_partitions_that_kafka_reported()
    {
        var directory = Path.Combine(GoldenFiles.Root, "datadirs", "single");
        using var archive = new OpenedArchive(Path.Combine(directory, "single.tar.gz"), Path.Combine(directory, "expected"));
        var image = Replay(archive[1].OpenMetadataLog(LogConfig.Default, 0));
        Assert.NotEmpty(archive.Partitions);
        foreach (var reported in archive.Partitions)
        {
            var topic = image.FindTopic(reported.GetProperty("topic").GetString()!)!;
            Assert.Equal(reported.GetProperty("topicId").GetString(), topic.Id.ToString());
            Assert.Equal(reported.GetProperty("internal").GetBoolean(), SystemTopic.IsInternalName(topic.Name));
            var partition = topic.Partitions[reported.GetProperty("partition").GetInt32()];
            Assert.Equal(
                reported.GetProperty("replicas").EnumerateArray().Select(id => id.GetInt32()),
                partition.Replicas.Select(id => id.Value)
            );
            // Kafka reported this before its last stop, which ended the leadership.
            Assert.True(partition.LeaderEpoch.Value >= reported.GetProperty("leaderEpoch").GetInt32());
        }

        var names = archive.Partitions.Select(line => line.GetProperty("topic").GetString()).Distinct().Order(StringComparer.Ordinal);
        Assert.Equal(names, image.Topics.Keys);
        Assert.Equal(archive.Partitions.Count, image.Topics.Values.Sum(topic => topic.Partitions.Count));
        Assert.Equal(30, image.Features["metadata.version"]);
        Assert.True(image.Brokers.ContainsKey(new NodeId(1)));
        Assert.True(image.NextProducerId > 0);
    }

    private static MetadataImage Replay(PartitionLog log)
    {
        var builder = new MetadataImageBuilder();
        using var cursor = new LogCursor(log, log.LogStartOffset);
        while (cursor.MoveNext())
        {
            if (cursor.Header.IsControl)
                continue;
            using var records = new RecordReader(cursor.View);
            while (records.MoveNext())
                builder.Apply(MetadataRecordCodec.Read(records.Current.Value.ToArray()));
        }

        return builder.Build(log.LogEndOffset);
    }
}
