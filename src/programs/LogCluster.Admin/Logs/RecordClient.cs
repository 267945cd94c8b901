using System.Runtime.CompilerServices;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Logs;

/// <summary>Reads records by offset range or at individual offsets.</summary>
public sealed class RecordClient(Cluster cluster, OffsetClient offsetClient)
{
    /// <summary>
    /// Creates a fetcher for the given partitions between two positions, by default from the log start to the current end.
    /// </summary>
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
    /// Resolves a position to an offset in each partition, clamped to the log unless the position is an explicit offset. A timestamp after
    /// the last record resolves to the end offset.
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
            case OffsetPosition.FromEnd last:
                var latest = await offsetClient.FindAsync(partitions, OffsetClient.Latest, isCommittedOnly);
                var starts = await FindAsync(OffsetClient.Earliest);
                return await LastRecords.FindAsync(
                    cluster,
                    latest.Select(end => new LastRecords(end.Key, starts[end.Key], end.Value.CommittedOffset, last.Count)),
                    isCommittedOnly
                );
        }

        var ends = await FindAsync(OffsetClient.Latest, isCommittedOnly);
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

    /// <summary>Reads the records at the given offsets, skipping any that the log no longer contains.</summary>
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

    /// <summary>
    /// Reads all committed records from the internal topic partition to which a key maps. Empty if the topic does not exist.
    /// </summary>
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
