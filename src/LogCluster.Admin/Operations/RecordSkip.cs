using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Positions;
using LogCluster.Records;

namespace LogCluster.Admin.Operations;

/// <summary>Moves a group past its next record in a partition, and may keep that record as a dead letter.</summary>
public sealed class RecordSkip(AdminClient admin, string group)
{
    public async Task<SkipPlan> PlanAsync(TopicPartition partition, string? deadLetterTopic, CancellationToken cancellation)
    {
        if ((await admin.Groups.DescribeAsync(group)).IsQueue)
            throw new AdminException(
                $"{group} is a share group, which skips a record by itself after share.delivery.count.limit attempts."
            );
        var deadLetters = deadLetterTopic is null ? null : await admin.Cluster.RequireTopicAsync(deadLetterTopic);
        var committed = await admin.Commits.FetchAsync(group);
        var record = await new GroupPosition(admin, group, cancellation)
            .PeekAsync(id => id == partition, 1)
            .FirstOrDefaultAsync(cancellation)
            ?? throw new AdminException($"Group {group} has no unread record in {partition}.");
        var plan = await OffsetPlan.OfAsync(admin, group, [OffsetMove.Between(committed, partition, record.Offset + 1)]);
        return new(record, deadLetters, plan with { IsRelative = true });
    }

    /// <summary>Writes the dead letter first, so that a failure in between loses no record.</summary>
    public async Task ApplyAsync(SkipPlan plan)
    {
        await plan.Offsets.RequireApplicableAsync(admin);
        if (plan.DeadLetters is not null)
            await WriteDeadLetterAsync(plan.Record, plan.DeadLetters);
        await admin.Commits.CommitAsync(group, plan.Offsets.Moves.ToDictionary(move => move.Partition, move => move.To!.Value));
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

/// <summary>The record that a group skips, the topic for its copy if there is one, and the move past it.</summary>
public sealed record SkipPlan(ConsumedRecord Record, TopicInfo? DeadLetters, OffsetPlan Offsets);
