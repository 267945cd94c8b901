using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Positions;
using LogCluster.Admin.Topics;
using LogCluster.Records;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Skips a group's next record in a partition, optionally saving it as a dead letter. In a share group, it discards only one record: by
/// default, the record that has failed most often.
/// </summary>
public sealed class RecordSkip(AdminClient admin, string group)
{
    /// <summary>Selects the record to skip, and plans the offset change.</summary>
    /// <param name="offset">The record to skip; null for the default. Only a share group can skip a record other than its next.</param>
    public async Task<SkipPlan> PlanAsync(TopicPartition partition, long? offset, string? deadLetterTopic, CancellationToken cancellation)
    {
        var isQueue = (await admin.Groups.DescribeAsync(group)).IsQueue;
        var deadLetters = deadLetterTopic is null ? null : await admin.Cluster.RequireTopicAsync(deadLetterTopic);
        if (isQueue)
        {
            var chosen = await ChooseInQueueAsync(partition, offset, isByLeader: false, cancellation);
            var guard = await OffsetPlan.OfAsync(admin, group, []);
            return new(chosen, deadLetters, guard with { Warnings = [new PlanWarning.MessageSkipped(), .. guard.Warnings] })
            {
                IsOfQueue = true,
            };
        }

        var committed = await admin.Commits.FetchAsync(group);
        var record = await new GroupPosition(admin, group, cancellation)
            .PeekAsync(id => id == partition, 1)
            .FirstOrDefaultAsync(cancellation)
            ?? throw new AdminException($"Group {group} has no unread record in {partition}.");
        if (offset is not null && record.Offset != offset)
            throw new AdminException($"Group {group} is at offset {record.Offset} of {partition} now, so nothing was skipped.");
        var plan = await OffsetPlan.OfAsync(admin, group, [OffsetMove.Between(committed, partition, record.Offset + 1)]);
        return new(record, deadLetters, plan with { IsRelative = true });
    }

    /// <summary>Skips the record. Any dead letter is written first, so that a failure in between loses nothing.</summary>
    public async Task ApplyAsync(SkipPlan plan)
    {
        await plan.Offsets.RequireApplicableAsync(admin);
        if (plan.DeadLetters is not null)
            await WriteDeadLetterAsync(plan.Record, plan.DeadLetters);
        if (plan.IsOfQueue)
            await admin.Commits.SkipAsync(group, plan.Record.Partition, plan.Record.Offset);
        else
            await admin.Commits.CommitAsync(group, plan.Offsets.Moves.ToDictionary(move => move.Partition, move => move.To!.Value));
    }

    /// <summary>Selects the share group record to skip.</summary>
    /// <param name="isByLeader">
    /// Whether the queue leader performs the skip. Only the leader can skip within a priority queue's backlog.
    /// </param>
    internal async Task<ConsumedRecord> ChooseInQueueAsync(
        TopicPartition partition,
        long? offset,
        bool isByLeader,
        CancellationToken cancellation
    )
    {
        if ((await admin.Commits.OutlineAsync(group)).GetValueOrDefault(partition).Queue is not { } queue)
            throw new AdminException($"Group {group} has not read {partition}.");
        if (queue.Outline is not { } outline)
            throw new AdminException(
                $"Apache Kafka stores the state of share group {group}, and cannot skip a single record. The "
                    + "group stops delivering a record after share.delivery.count.limit attempts."
            );
        var fetcher = await admin.Records.OpenAsync([partition], new OffsetPosition.At(Math.Max(0, offset ?? outline.SuspectOffset)));
        fetcher.MayPeek = true;
        var record = await fetcher.ReadAsync(cancellation).FirstOrDefaultAsync(cancellation);
        if (
            record is not null
            && record.Offset == (offset ?? record.Offset)
            && (
                outline.Live.Exists(span => span.First <= record.Offset && record.Offset < span.End)
                || (isByLeader && outline.HasPriorities && (await OpenMessages.FindAsync(admin, group)).Includes(record))
            )
        )
            return record;
        throw new AdminException(
            offset is null
                ? $"Group {group} has no unread record in {partition}."
                : $"Group {group} has already acknowledged offset {offset} of {partition}, or has not reached it, so nothing was skipped."
        );
    }

    /// <summary>Copies the record, and adds Kafka's headers for dead letters (KIP-1191).</summary>
    private async Task WriteDeadLetterAsync(ConsumedRecord record, TopicInfo deadLetters)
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
            admin.Cluster.Time.WallClockMs(),
            record.Key,
            record.Value,
            [
                .. record.Headers.Select(header => RecordHeader.Of(header.Key, header.Value)),
                .. facts.Select(fact => RecordHeader.OfText($"{QueueHeaders.DeadLetterPrefix}{fact.Name}", $"{fact.Value}")),
            ]
        );
        await producer.FlushAsync();
    }
}

/// <summary>A planned skip: the record, the optional dead-letter topic for its copy, and the offset change.</summary>
public sealed record SkipPlan(ConsumedRecord Record, TopicInfo? DeadLetters, OffsetPlan Offsets)
{
    /// <summary>Whether the group is a share group, which discards the record without an offset change.</summary>
    internal bool IsOfQueue { get; init; }
}
