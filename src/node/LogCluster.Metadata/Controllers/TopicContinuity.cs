using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides where a recreated topic starts. Running consumers keep their positions, so their topic must continue above its old end:
/// <code>
/// | offset 0: empty batches in epoch 0, up to the deleted log's end | new records, in an epoch above the deleted log's |
/// </code>
/// The log still starts at 0, so the position of a lagging consumer is valid too. A topic without running consumers restarts at 0. Pure.
/// </summary>
internal static class TopicContinuity
{
    /// <summary>Stores the end offsets of topics that a broker is about to delete.</summary>
    public static MetadataDecision<RpcResult<EmptyMessage>> Store(MetadataImage image, DeletedTopicList request)
    {
        var entries =
            from end in request.Topics.DistinctBy(end => end.TopicId)
            let topic = image.FindTopic(end.TopicId)
            where topic is not null && image.IsFinalizedAt(ReleaseLevel.V013)
            select new NoOpRecord.DeletedTopic
            {
                Name = topic.Name,
                TopicId = topic.Id,
                DeletedAtMs = request.DeletedAtMs,
                NextLeaderEpoch = topic.Partitions.Values.Select(partition => partition.LeaderEpoch.Value + 1).DefaultIfEmpty().Max(),
                HadReaders = end.HasReaders,
                EndOffsets = EndOffsetsOf(topic, end, image.DeletedTopics.FindLast(topic.Name)),
            };
        return new(new EmptyMessage(), [.. entries.Select(entry => new NoOpRecord { DeletedTopics = [entry] })]);
    }

    /// <summary>
    /// Returns the end offsets to store. They include the predecessor's further partitions, because its consumers still have positions in
    /// those. An unknown end retains the partition's first offset as a lower bound; see <see cref="DeletedTopicImage.UnknownOffset"/>.
    /// </summary>
    private static List<long> EndOffsetsOf(TopicImage topic, DeletedTopicList.TopicEnd end, NoOpRecord.DeletedTopic? predecessor) =>
        [
            .. end.EndOffsets.Zip(topic.Partitions.Values, (offset, partition) => offset >= 0 ? offset : ~partition.FirstOffset),
            .. predecessor is { HadReaders: true }
                ? predecessor.EndOffsets.Skip(Math.Min(end.EndOffsets.Count, topic.Partitions.Count))
                : [],
        ];

    /// <summary>Returns the lowest leader epoch above those of the deleted topics with this name; 0 if none is known.</summary>
    public static int NextEpochOf(ControllerState state, string topic) =>
        Math.Max(state.DeletedEpochs.NextOf(topic), state.Image.DeletedTopics.FindLast(topic)?.NextLeaderEpoch ?? 0);

    /// <summary>Makes new partitions of a topic continue those of its deleted predecessor, if that had running consumers.</summary>
    public static void Continue(ControllerState state, string topic, IEnumerable<PartitionRecord> partitions)
    {
        // A Kafka replica would not create the empty batches.
        if (state.Image.DeletedTopics.FindLast(topic) is not { HadReaders: true } deleted || !state.Image.RunsOnly(ReleaseLevel.V013))
            return;
        var epoch = NextEpochOf(state, topic);
        var estimatedEnd = deleted.EndOffsets.Select(offset => offset >= 0 ? offset : ~offset).DefaultIfEmpty().Max() + OffsetGaps.Default;
        // After a failed deletion, the entry describes this topic itself. Added partitions then find the ends that it has inherited.
        foreach (var partition in partitions)
        {
            var endOffset = deleted.EndOffsets.ElementAtOrDefault(partition.PartitionId);
            partition.FirstOffset = endOffset >= 0 ? endOffset : estimatedEnd;
            partition.LeaderEpoch = epoch;
        }
    }
}
