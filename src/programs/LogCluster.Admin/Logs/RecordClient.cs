using System.Runtime.CompilerServices;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Logs;

/// <summary>Reads ranges of records, and single ones.</summary>
public sealed class RecordClient(Cluster cluster, OffsetClient offsetClient)
{
    /// <summary>A reader of these partitions between two positions; by default of all that they have now.</summary>
    public async Task<RecordFetcher> OpenAsync(
        IReadOnlyCollection<TopicPartition> partitions,
        OffsetPosition? from = null,
        OffsetPosition? to = null,
        bool isCommittedOnly = true
    )
    {
        var fetcher = new RecordFetcher(cluster, new FetchSettings { IsCommittedOnly = isCommittedOnly });
        foreach (var (partition, end) in await ResolveAsync(to ?? new OffsetPosition.Latest(), partitions, isCommittedOnly))
            fetcher.Ends[partition] = end;
        // An offset beyond the log would make the reader wait for it.
        foreach (
            var (partition, last) in to is OffsetPosition.At
                ? await offsetClient.FindAsync(partitions, OffsetClient.Latest, isCommittedOnly)
                : []
        )
            fetcher.Ends[partition] = Math.Min(fetcher.Ends[partition], last.Offset);
        foreach (var (partition, start) in await ResolveAsync(from ?? new OffsetPosition.Earliest(), partitions, isCommittedOnly))
            fetcher.Positions[partition] = start;
        return fetcher;
    }

    /// <summary>
    /// Returns an offset for each partition, within the limits of its log unless the user gave the offset itself. A time after the last
    /// record means the end.
    /// </summary>
    public async Task<SortedDictionary<TopicPartition, long>> ResolveAsync(
        OffsetPosition position,
        IReadOnlyCollection<TopicPartition> partitions,
        bool isCommittedOnly = false
    )
    {
        switch (position)
        {
            case OffsetPosition.Earliest:
                return await FindAsync(OffsetClient.Earliest);
            case OffsetPosition.At at:
                return new(partitions.ToDictionary(partition => partition, _ => at.Offset));
        }

        var ends = await FindAsync(OffsetClient.Latest, isCommittedOnly);
        if (position is OffsetPosition.FromEnd last)
        {
            var starts = await FindAsync(OffsetClient.Earliest);
            return await LastRecords.FindAsync(
                cluster,
                ends.Select(end => new LastRecords(end.Key, starts[end.Key], end.Value, last.Count)),
                isCommittedOnly
            );
        }

        if (position is OffsetPosition.Since since)
        {
            foreach (var (partition, offset) in (await FindAsync(since.TimestampMs)).Where(found => found.Value >= 0))
                ends[partition] = offset;
        }

        return ends;

        async Task<SortedDictionary<TopicPartition, long>> FindAsync(long timestamp, bool isStable = false) =>
            new(
                (await offsetClient.FindAsync(partitions, timestamp, isStable)).ToDictionary(
                    found => found.Key,
                    found => found.Value.Offset
                )
            );
    }

    /// <summary>The records at these offsets, as far as the log still has them.</summary>
    public async IAsyncEnumerable<ConsumedRecord> ReadAtAsync(
        TopicPartition partition,
        IEnumerable<long> offsets,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var fetcher = await OpenAsync([partition], isCommittedOnly: false);
        fetcher.MayPeek = true;
        var end = fetcher.Ends[partition];
        var wanted = new Queue<long>(offsets.Where(offset => offset >= fetcher.Positions[partition]).Distinct().Order());
        fetcher.Positions[partition] = wanted.FirstOrDefault(end);
        await foreach (var record in fetcher.ReadAsync(cancellation))
        {
            while (wanted.Count > 0 && wanted.Peek() <= record.Offset)
            {
                if (wanted.Dequeue() == record.Offset)
                    yield return record;
            }

            fetcher.Positions[partition] = wanted.FirstOrDefault(end);
        }
    }

    /// <summary>All committed records of the partition of an internal topic that stores a key; none without the topic.</summary>
    internal async IAsyncEnumerable<ConsumedRecord> ReadShardAsync(
        string topic,
        string key,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var metadata = await cluster.DescribeAsync([topic]);
        if (metadata.Errors.GetValueOrDefault(topic) == ErrorCode.UnknownTopicOrPartition)
            yield break;
        var fetcher = await OpenAsync([new(topic, KeyPartitioner.PartitionOf(key, metadata.Require(topic).Partitions.Count))]);
        await foreach (var record in fetcher.ReadAsync(cancellation))
            yield return record;
    }
}
