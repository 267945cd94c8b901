using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Records;
using LogCluster.Records;

namespace LogCluster.Tiering.Segments;

/// <summary>
/// This node's copy of <c>__remote_log_metadata</c>, as far as it needs it. It follows no partition of that topic by itself: a caller
/// that is about to decide something first refreshes it, and then knows all that was committed before. Thread-safe.
/// </summary>
/// <param name="findOrCreateTopic">Returns the topic; null if it cannot be created now.</param>
public sealed class SegmentCatalog(
    InternalConsumer consumer,
    ProduceRouter writes,
    Func<MetadataImage> image,
    Func<Task<TopicImage?>> findOrCreateTopic,
    TimeProvider time
)
{
    private static int FetchBytes => Knob.Of(1 << 20);

    private readonly Lock _lock = new();
    private readonly Dictionary<TopicIdPartition, Shard> _shards = [];

    private TopicImage? Topic => image().FindTopic(InternalTopic.RemoteLogMetadata.Name);

    /// <summary>The segments of a partition as of the last refresh; null before the first.</summary>
    public PartitionSegments? Find(TopicIdPartition id) =>
        Topic is { } topic ? ShardOf(topic, id).Published?.GetValueOrDefault(id, PartitionSegments.None) : null;

    /// <summary>
    /// Returns the segments of a partition with all that was committed before this call. Throws <see cref="IOException"/>.
    /// </summary>
    public async Task<PartitionSegments> RefreshAsync(TopicIdPartition id) =>
        (await RefreshAsync(ShardOf(await TopicAsync(), id))).GetValueOrDefault(id, PartitionSegments.None);

    /// <summary>The same for all partitions whose records are in one partition of the topic.</summary>
    public async Task<IEnumerable<PartitionSegments>> RefreshShardAsync(int index) =>
        (await RefreshAsync(ShardAt(await TopicAsync(), index))).Values;

    /// <summary>
    /// Appends a record about a partition, and returns its segments after that. Throws <see cref="IOException"/>; the record may then have
    /// been appended or not.
    /// </summary>
    public async Task<PartitionSegments> WriteAsync(TopicIdPartition id, byte[] value, long wallClockMs)
    {
        var topic = await TopicAsync();
        using var builder = new RecordBatchBuilder();
        builder.Append(wallClockMs, key: default, value);
        var batch = new RoutedBatch(topic, RemoteRecords.ShardOf(id, topic.Partitions.Count), builder.Build(), IsAbandoned: () => false);
        var error = await writes.WriteSystemRecordsAsync(batch);
        return error == ErrorCode.None
            ? await RefreshAsync(id)
            : throw new IOException($"{topic.Name}-{batch.Partition} takes no record: {error}");
    }

    private async Task<TopicImage> TopicAsync() =>
        Topic ?? await findOrCreateTopic() ?? throw new IOException($"{InternalTopic.RemoteLogMetadata.Name} cannot be created yet");

    private Shard ShardOf(TopicImage topic, TopicIdPartition id) => ShardAt(topic, RemoteRecords.ShardOf(id, topic.Partitions.Count));

    private Shard ShardAt(TopicImage topic, int index)
    {
        lock (_lock)
            return _shards.TryGetValue(new(topic.Id, index), out var known) ? known : _shards[new(topic.Id, index)] = new(topic.Id, index);
    }

    /// <summary>Callers that wait together share one read.</summary>
    private async Task<ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>> RefreshAsync(Shard shard)
    {
        var calledAfter = shard.ReadCount;
        using var turn = await shard.Turn.AcquireAsync();
        if (shard.ReadCount == calledAfter)
        {
            shard.ReadCount++;
            shard.IsCurrent = false;
            shard.IsCurrent = await TryCatchUpAsync(shard);
        }

        return shard.IsCurrent ? shard.Published! : throw new IOException($"{shard.Source} cannot be read");
    }

    private async Task<bool> TryCatchUpAsync(Shard shard)
    {
        if (await consumer.FindHighWatermarkAsync(shard.Source) is not { } endOffset)
            return false;
        while (shard.NextOffset != endOffset)
        {
            var before = shard.NextOffset;
            var fetched = await consumer.FetchAsync(shard.Source, shard.TopicId, before, shard.LastEpoch, FetchBytes);
            if (fetched.Diverging is not null)
                shard.Reset();
            else if (fetched.Error == ErrorCode.OffsetOutOfRange && fetched.LogStartOffset > before)
                shard.NextOffset = fetched.LogStartOffset;
            else if (fetched.Error == ErrorCode.None)
                shard.Apply(fetched.Bytes, endOffset, time.MonotonicMs());
            if (fetched.Error == ErrorCode.None && shard.NextOffset > endOffset)
                break;
            if (shard.NextOffset == before)
                return false;
        }

        shard.Publish();
        return true;
    }

    /// <summary>One partition of the topic. Only the holder of <see cref="Turn"/> changes it.</summary>
    private sealed class Shard(Uuid topicId, int index)
    {
        private readonly ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>.Builder _partitions =
            ImmutableSortedDictionary.CreateBuilder<TopicIdPartition, PartitionSegments>();

        private volatile ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>? _published;
        private volatile int _readCount;

        public AsyncLock Turn { get; } = new();

        public Uuid TopicId => topicId;

        public TopicPartition Source => new(InternalTopic.RemoteLogMetadata.Name, index);

        /// <summary>Null until it has been read to its end: half a list would hide segments.</summary>
        public ImmutableSortedDictionary<TopicIdPartition, PartitionSegments>? Published => _published;

        /// <summary>The number of reads that have begun.</summary>
        public int ReadCount
        {
            get => _readCount;
            set => _readCount = value;
        }

        /// <summary>The last read has reached the end.</summary>
        public bool IsCurrent { get; set; }

        public long NextOffset { get; set; }

        public LeaderEpoch LastEpoch { get; private set; } = LeaderEpoch.None;

        public void Publish() => _published = _partitions.ToImmutable();

        public void Reset()
        {
            _partitions.Clear();
            (NextOffset, LastEpoch) = (0, LeaderEpoch.None);
        }

        public void Apply(ReadOnlySpan<byte> batches, long endOffset, long monotonicMs)
        {
            foreach (var batch in new RecordBatchEnumerator(batches))
            {
                if (!batch.IsCrcValid() || NextOffset >= endOffset)
                    return;
                using var records = new RecordReader(batch);
                while (!batch.Header.IsControl && records.MoveNext())
                {
                    if (records.Current.Offset >= NextOffset)
                        Apply(records.Current.Value.Span.ToArray(), monotonicMs);
                }

                (NextOffset, LastEpoch) = (batch.Header.NextOffset, batch.Header.LeaderEpoch);
            }
        }

        private void Apply(byte[] value, long monotonicMs)
        {
            if (
                RemoteRecords.Apply(value, id => _partitions.GetValueOrDefault(id, PartitionSegments.None), monotonicMs)
                is var (id, segments)
            )
                _partitions[id] = segments;
        }
    }
}
