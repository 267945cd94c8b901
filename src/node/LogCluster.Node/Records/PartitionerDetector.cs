using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.Node.Records;

/// <summary>
/// Samples the batches that clients append, to find out how they partition keys. The first result for a topic without a partitioner is
/// stored in the metadata. A result that differs from the topic's partitioner is a <em>conflict</em>, which health checks report.
/// Thread-safe.
/// </summary>
public sealed class PartitionerDetector(MetadataCache metadata, ControllerClient controller, TimeProvider time)
{
    /// <summary>The number of consecutive batches that are sampled before an interval applies.</summary>
    private const int BurstBatches = 64;

    private const int UndecidedIntervalMs = 1_000;
    private const int DecidedIntervalMs = 10_000;
    private const int RecordsPerBatchMax = 32;

    /// <summary>Limits decompression. Sampling of a batch ends at this size.</summary>
    private const int BytesPerBatchMax = 2 << 20;

    private const long ConflictRetentionMs = TimeSpan.MillisecondsPerHour;

    private readonly ConcurrentDictionary<Uuid, SampledTopic> _topics = new();

    /// <summary>Returns the topics to which a client has recently written with another partitioner than that of the topic.</summary>
    public List<PartitionerConflictList.Conflict> ListConflicts()
    {
        var (image, sinceMs) = (metadata.Current, time.MonotonicMs() - ConflictRetentionMs);
        return
        [
            .. from sampled in _topics
            let conflict = sampled.Value.Conflict
            let topic = image.FindTopic(sampled.Key)?.Name
            where conflict is not null && topic is not null && conflict.SeenMs > sinceMs && conflict.Used != image.PartitionerOf(topic)
            select new PartitionerConflictList.Conflict
            {
                Topic = topic,
                ClientId = conflict.ClientId,
                Used = TopicPartitioners.NameOf(conflict.Used),
                Expected = TopicPartitioners.NameOf(image.PartitionerOf(topic)),
            },
        ];
    }

    /// <summary>Samples a valid batch of a client, unless its topic was sampled recently. The span is only borrowed.</summary>
    internal void Sample(Partition partition, ReadOnlySpan<byte> records, string clientId)
    {
        var monotonicMs = time.MonotonicMs();
        var sampled = _topics.TryGetValue(partition.TopicId, out var found) ? found : Add(partition.TopicId);
        // Tools follow the topic's partitioner, so their records would only confirm the default.
        if (monotonicMs < sampled.NextMs || TopicPartitioners.IsTool(clientId))
            return;
        var image = metadata.Current;
        if (image.FindTopic(partition.TopicId) is not { } topic)
            return;
        var known = TopicPartitioners.Find(image.ConfigsOf(ConfigResource.Topic(topic.Name)));
        UsualPartitioner? used;
        lock (sampled)
        {
            if (sampled.Basis != (topic.Partitions.Count, known))
                (sampled.Basis, sampled.Evidence, sampled.NextMs) = ((topic.Partitions.Count, known), null, long.MinValue);
            // An exchange relays instructions between the partitions of a key, so its clients may mix partitioners.
            var applies = topic.Partitions.Count > 1 && partition.Settings.Rule is null && image.RunsOnly(ReleaseLevel.V013);
            var intervalMs = known is null ? UndecidedIntervalMs : DecidedIntervalMs;
            sampled.NextMs = Math.Max(sampled.NextMs, monotonicMs - (applies ? BurstBatches * intervalMs : 0)) + intervalMs;
            used = applies
                ? Read(records, partition.TopicPartition.Partition, sampled.Evidence ??= new(topic.Partitions.Count, known))
                : null;
        }

        if (used is not { } partitioner)
            return;
        sampled.Conflict = new(partitioner, Excerpt.Of(clientId), monotonicMs);
        if (known is null)
            _ = StoreAsync(topic.Name, partitioner);
    }

    private static UsualPartitioner? Read(ReadOnlySpan<byte> records, int partition, PartitionerEvidence evidence)
    {
        if (RecordBatchView.TryRead(records, out var batch) != BatchReadStatus.Complete)
            return null;
        using var reader = new RecordReader(batch, BytesPerBatchMax);
        for (var count = 0; count < RecordsPerBatchMax && reader.MoveNext(); count++)
        {
            if (evidence.Add(reader.Current.Key.Span, partition) is { } proven)
                return proven;
        }

        return null;
    }

    /// <summary>Stores a detected partitioner. The controller rejects it if another leader was first.</summary>
    private async Task StoreAsync(string topic, UsualPartitioner partitioner)
    {
        try
        {
            SettingChange change = new(TopicPartitioners.DetectedKey, TopicPartitioners.NameOf(partitioner));
            await controller.ConfigureAsync([ConfigResource.Topic(topic)], [change]);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            // Later samples repeat the result.
        }
    }

    /// <summary>Starts tracking a topic, and occasionally forgets the deleted topics.</summary>
    private SampledTopic Add(Uuid topicId)
    {
        var existing = metadata.Current.TopicNamesById;
        foreach (var id in _topics.Count > 2 * existing.Count ? _topics.Keys.Where(id => !existing.ContainsKey(id)) : [])
            _topics.TryRemove(id, out _);
        return _topics.GetOrAdd(topicId, static _ => new());
    }

    /// <summary>The sampling state of one topic, which is also its lock.</summary>
    private sealed class SampledTopic
    {
        /// <summary>The monotonic time of the next sample. It is read without the lock.</summary>
        public long NextMs
        {
            get => Volatile.Read(ref field);
            set => Volatile.Write(ref field, value);
        } = long.MinValue;

        /// <summary>The topic properties for which <see cref="Evidence"/> was collected.</summary>
        public (int PartitionCount, UsualPartitioner? Known) Basis { get; set; }

        public PartitionerEvidence? Evidence { get; set; }

        /// <summary>The last result, which is a conflict unless it is the topic's partitioner.</summary>
        public Sighting? Conflict { get; set; }
    }

    private sealed record Sighting(UsualPartitioner Used, string ClientId, long SeenMs);
}
