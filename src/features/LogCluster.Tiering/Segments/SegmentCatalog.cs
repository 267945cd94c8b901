using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Records;
using LogCluster.Records;

namespace LogCluster.Tiering.Segments;

/// <summary>
/// This node's on-demand cache of <c>__remote_log_metadata</c>. It does not tail the topic: callers refresh it before a decision, and then
/// see everything committed before the refresh. Thread-safe.
/// </summary>
/// <param name="findOrCreateTopic">Returns the topic; null if it cannot be created now.</param>
public sealed class SegmentCatalog(
    InternalConsumer consumer,
    FencingGate gate,
    ProduceRouter writes,
    Func<MetadataImage> image,
    Func<Task<TopicImage?>> findOrCreateTopic,
    TimeProvider time
)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<TopicIdPartition, Shard> _shards = [];

    private TopicImage? Topic => image().FindTopic(SystemTopic.RemoteLogMetadata.Name);

    /// <summary>Returns the segments of a partition as of the last refresh; null before the first.</summary>
    public PartitionSegments? Find(TopicIdPartition id) =>
        Topic is { } topic ? ShardOf(topic, id).Published?.GetValueOrDefault(id, PartitionSegments.None) : null;

    /// <summary>
    /// Refreshes and returns a partition's segments, including all changes committed before this call. Throws <see cref="IOException"/>.
    /// </summary>
    public async Task<PartitionSegments> RefreshAsync(TopicIdPartition id) =>
        (await RefreshAsync(ShardOf(await TopicAsync(), id))).GetValueOrDefault(id, PartitionSegments.None);

    /// <summary>Refreshes one metadata topic partition, and returns the segments of every partition that it covers.</summary>
    public async Task<IEnumerable<PartitionSegments>> RefreshShardAsync(int index) =>
        (await RefreshAsync(ShardAt(await TopicAsync(), index))).Values;

    /// <summary>Refreshes the whole metadata topic, and returns the segments of every partition.</summary>
    public async Task<List<PartitionSegments>> RefreshAllAsync()
    {
        var all = new List<PartitionSegments>();
        foreach (var index in Topic?.Partitions.Keys ?? [])
            all.AddRange(await RefreshShardAsync(index));
        return all;
    }

    /// <summary>
    /// Appends a metadata record and returns the partition's updated segments. Throws <see cref="IOException"/>, in which case the record
    /// may still have been appended.
    /// </summary>
    public async Task<PartitionSegments> WriteAsync(TopicIdPartition id, byte[] value, long wallClockMs)
    {
        var topic = await TopicAsync();
        using var builder = new RecordBatchBuilder();
        builder.Append(wallClockMs, key: default, value);
        var batch = new RoutedBatch(topic, RemoteRecords.ShardOf(id, topic.Partitions.Count), builder.Build(), IsAbandoned: () => false);
        var (error, _) = await writes.WriteSystemRecordsAsync(batch);
        return error == ErrorCode.None
            ? await RefreshAsync(id)
            : throw new IOException($"{topic.Name}-{batch.Partition} rejects writes: {error}");
    }

    private async Task<TopicImage> TopicAsync() =>
        Topic ?? await findOrCreateTopic() ?? throw new IOException($"{SystemTopic.RemoteLogMetadata.Name} cannot be created yet");

    private Shard ShardOf(TopicImage topic, TopicIdPartition id) => ShardAt(topic, RemoteRecords.ShardOf(id, topic.Partitions.Count));

    private Shard ShardAt(TopicImage topic, int index)
    {
        lock (_lock)
            return _shards.TryGetValue(new(topic.Id, index), out var known)
                ? known
                : _shards[new(topic.Id, index)] = new(topic.Id, index, consumer, gate, time);
    }

    private static async Task<ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>> RefreshAsync(Shard shard) =>
        await shard.RefreshAsync() ?? throw new IOException($"{shard.Source} cannot be read");

    /// <summary>The cached contents of one <c>__remote_log_metadata</c> partition.</summary>
    private sealed class Shard(Uuid topicId, int index, InternalConsumer consumer, FencingGate gate, TimeProvider time)
        : MaterializedView<ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>>(
            new(SystemTopic.RemoteLogMetadata.Name, index),
            consumer,
            gate,
            time
        )
    {
        private readonly ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>.Builder _partitions =
            ImmutableSortedDictionary.CreateBuilder<TopicIdPartition, PartitionSegments>();

        protected override Uuid? TopicId => topicId;

        protected override void Clear() => _partitions.Clear();

        protected override ImmutableSortedDictionary<TopicIdPartition, PartitionSegments> Build(long nextOffset) =>
            _partitions.ToImmutable();

        protected override void Apply(in RecordView record)
        {
            var value = record.Value.Span.ToArray();
            if (
                RemoteRecords.Apply(value, id => _partitions.GetValueOrDefault(id, PartitionSegments.None), MonotonicMs)
                is var (id, segments)
            )
                _partitions[id] = segments;
        }
    }
}
