using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Admin.Logs;

/// <summary>Reads some record batches of each partition as they are on disk, to describe their sizes and compression.</summary>
public sealed class BatchSamples(Cluster cluster)
{
    /// <summary>The last version that identifies topics by name.</summary>
    private const short VersionMax = 12;

    /// <summary>The size of one sample: enough for some batches, and little work for a cluster.</summary>
    private const int SampleBytesMax = 1 << 20;

    /// <summary>The size of one response, below the <c>fetch.max.bytes</c> of a broker.</summary>
    private const int ResponseBytesMax = 50 << 20;

    public async Task<SortedDictionary<TopicPartition, BatchSample>> SampleAsync(IReadOnlyDictionary<TopicPartition, long> positions)
    {
        var samples = new SortedDictionary<TopicPartition, BatchSample>();
        await cluster.Leaders.ForEachAsync([.. positions.Keys.Order()], async (leader, partitions) =>
        {
            var topics = RecordFetcher.TopicsOf(partitions, positions, Math.Min(SampleBytesMax, ResponseBytesMax / partitions.Count));
            var request = new FetchRequest
            {
                MaxBytes = ResponseBytesMax,
                Topics = topics,
                WantsBucketErrors = true,
            };
            using var response = await leader.SendAsync(request, VersionMax);
            var retries = new List<(TopicPartition, ErrorCode)>();
            foreach (var topic in response.Body.Responses)
            {
                foreach (var partition in topic.Partitions)
                {
                    var id = new TopicPartition(topic.Topic, partition.PartitionIndex);
                    if (partition.ErrorCode.IsRetriable())
                        retries.Add((id, partition.ErrorCode));
                    else
                    {
                        partition.ErrorCode.ThrowIfError($"{id}");
                        lock (samples)
                            samples[id] = partition.Records.IsNull ? new BatchSample() : BatchSample.Of(partition.Records.Memory.Span);
                    }
                }
            }

            return retries;
        });
        return samples;
    }
}

/// <summary>Statistics for a sample of record batches. Sizes are in bytes on disk, after compression.</summary>
public sealed record BatchSample
{
    public int Batches { get; private init; }

    public long Records { get; private init; }

    public long Bytes { get; private init; }

    public IReadOnlyList<CompressionCodec> Codecs { get; private init; } = [];

    public static BatchSample Of(ReadOnlySpan<byte> data)
    {
        var (batches, records, bytes) = (0, 0L, 0L);
        var codecs = new SortedSet<CompressionCodec>();
        var found = new RecordBatchEnumerator(data);
        while (found.MoveNext())
        {
            batches++;
            records += found.Current.Header.RecordCount;
            bytes += found.Current.Header.SizeBytes;
            codecs.Add(found.Current.Header.Codec);
        }

        return new BatchSample
        {
            Batches = batches,
            Records = records,
            Bytes = bytes,
            Codecs = [.. codecs],
        };
    }

    public static BatchSample Sum(IEnumerable<BatchSample> samples)
    {
        var all = samples.ToList();
        return new BatchSample
        {
            Batches = all.Sum(sample => sample.Batches),
            Records = all.Sum(sample => sample.Records),
            Bytes = all.Sum(sample => sample.Bytes),
            Codecs = [.. all.SelectMany(sample => sample.Codecs).Distinct().Order()],
        };
    }
}
