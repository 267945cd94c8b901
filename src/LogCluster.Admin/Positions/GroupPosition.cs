using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Records;

namespace LogCluster.Admin.Positions;

/// <summary>The records at the position of a group, and moves of that position. Throws <see cref="AdminException"/>.</summary>
public sealed class GroupPosition(AdminClient admin, string group, CancellationToken cancellation)
{
    /// <summary>The next committed records of each partition. Without a commit those are the first of the log.</summary>
    public async IAsyncEnumerable<ConsumedRecord> PeekAsync(Func<TopicPartition, bool> isWanted, int countPerPartition)
    {
        var lags = (await admin.Lag.MeasureAsync([await admin.Groups.DescribeAsync(group)]))[0].Partitions;
        foreach (var lag in lags.Where(lag => isWanted(lag.Partition) && lag.FirstUnreadOffset is not null))
        {
            var fetcher = await admin.Records.OpenAsync([lag.Partition], new OffsetPosition.At(lag.FirstUnreadOffset!.Value));
            await foreach (var record in fetcher.ReadAsync(cancellation).Take(countPerPartition))
                yield return record;
        }
    }

    /// <summary>The moves to these offsets. Rejects one outside of its log, where members would fall back to their reset policy.</summary>
    public async Task<List<OffsetMove>> PlanAsync(IReadOnlyDictionary<TopicPartition, long> wanted)
    {
        var (committed, logs) = (
            await admin.Commits.FetchAsync(group),
            await admin.Records.OpenAsync([.. wanted.Keys], isCommittedOnly: false)
        );
        foreach (var (id, offset) in wanted)
        {
            if (offset < logs.Positions[id] || offset > logs.Ends[id])
                throw new AdminException($"Offset {offset} is outside of {id}, whose log is from {logs.Positions[id]} to {logs.Ends[id]}.");
        }

        return
        [
            .. wanted
                .Keys.Order()
                .Select(id => new OffsetMove(id, committed.TryGetValue(id, out var known) ? known.Offset : null, wanted[id])),
        ];
    }

    /// <summary>The record that <see cref="SkipAsync"/> would skip.</summary>
    public async Task<ConsumedRecord> FindNextAsync(TopicPartition partition)
    {
        if ((await admin.Groups.DescribeAsync(group)).IsQueue)
            throw new AdminException(
                $"{group} is a share group, which skips a record by itself after share.delivery.count.limit attempts."
            );
        return await PeekAsync(id => id == partition, 1).FirstOrDefaultAsync(cancellation)
            ?? throw new AdminException($"Group {group} has no unread record in {partition}.");
    }

    /// <summary>Commits the offset after the record. It writes the dead letter first, with Kafka's headers (KIP-1191).</summary>
    public async Task SkipAsync(ConsumedRecord record, TopicInfo? deadLetters)
    {
        if (deadLetters is not null)
        {
            (string Name, object Value)[] facts =
            [
                ("topic", record.Partition.Topic),
                ("partition", record.Partition.Partition),
                ("offset", record.Offset),
                ("group", group),
                ("message", "An operator skipped it."),
            ];
            using var producer = await RecordProducer.CreateAsync(admin.Cluster, deadLetters, new() { Codec = CompressionCodec.Gzip });
            await producer.AppendAsync(
                null,
                admin.Cluster.Time.GetUtcNow().ToUnixTimeMilliseconds(),
                record.Key,
                record.Value,
                [
                    .. record.Headers.Select(header => RecordHeader.Of(header.Key, header.Value)),
                    .. facts.Select(fact => RecordHeader.OfText($"__dlq.errors.{fact.Name}", $"{fact.Value}")),
                ]
            );
            await producer.FlushAsync();
        }

        await admin.Commits.CommitAsync(group, new Dictionary<TopicPartition, long> { [record.Partition] = record.Offset + 1 });
    }
}
