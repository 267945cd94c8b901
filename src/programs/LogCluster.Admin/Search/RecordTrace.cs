using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Search;

/// <summary>
/// Traces one record through groups, exchanges, retry topics, dead letters and redrives. There is no index, so it scans the candidate
/// topics from the record's timestamp. Single use.
/// </summary>
public sealed class RecordTrace(AdminClient admin, CancellationToken cancellation)
{
    /// <summary>The maximum number of copies to trace, because a recurring schedule creates copies indefinitely.</summary>
    private const int CopiesMax = 20;

    private const int PendingMax = 1_000;

    private List<GroupLag> _groups = [];
    private List<string> _failureTopics = [];

    /// <summary>
    /// Returns the trace steps of a record and then of each copy. Throws <see cref="AdminException"/> if the record does not exist.
    /// </summary>
    public async Task<List<TraceStep>> FollowAsync(TopicPartition partition, long offset)
    {
        List<ConsumedRecord> copies =
        [
            await admin.Records.ReadAtAsync(partition, [offset], cancellation).FirstOrDefaultAsync(cancellation)
                ?? throw new AdminException($"{partition} has no record at offset {offset}."),
        ];
        _groups = await admin.Lag.MeasureAsync(
            await admin.Groups.FindManyAsync([
                .. (await admin.Groups.ListAsync())
                    .Select(group => group.Group)
                    .Where(name => !name.StartsWith(GroupSample.RedrivePrefix, StringComparison.Ordinal)),
            ])
        );
        var retries = (await admin.Cluster.DescribeAsync(null)).Topics.Keys.Where(name =>
            name.Contains("retry", StringComparison.OrdinalIgnoreCase)
        );
        retries = retries.Concat((await new ManagementClient(admin.Cluster).DeadLetterTopicsAsync()).Select(queue => queue.Topic));
        _failureTopics = [.. retries.Union(await new DeadLetterClient(admin).FindTopicsAsync(), StringComparer.Ordinal)];
        var steps = new List<TraceStep>();
        for (var next = 0; next < copies.Count; next++)
        {
            var record = copies[next];
            if (next == CopiesMax)
                return [.. steps, new TraceStep.Unchecked(record, $"the trace ends after {CopiesMax} copies")];
            steps.Add(await WrittenAsync(record));
            if (next == 0 && await admin.Schemas.DecodeAsync(record) is { ValueContent: { } content })
                steps.Add(new TraceStep.Decoded(record, content));
            await AddGroupsAsync(record, steps);
            foreach (var topic in await FindTargetsAsync(record, steps))
                await TryAsync(record, steps, async () =>
                    copies.AddRange(
                        (await FindCopiesAsync(record, topic)).ExceptBy(
                            copies.ConvertAll(copy => copy.Address),
                            copy => copy.Address,
                            StringComparer.Ordinal
                        )
                    )
                );
        }

        return steps;
    }

    /// <summary>Returns the address of the record from which this record was copied; null for an original.</summary>
    public static string? OriginOf(ConsumedRecord record) =>
        (record.Headers is [.., var last] ? last.Key : null) switch
        {
            QueueHeaders.RedriveOf => record.HeaderText(QueueHeaders.RedriveOf),
            QueueHeaders.Origin
                when ExchangeHop.Parse(record.HeaderText(QueueHeaders.Origin)) is { } hop && hop.Target == record.Partition.Topic =>
                $"{hop.Exchange.Topic}:{hop.Exchange.Partition}:{hop.Offset}",
            _ => DeadLetter.Of(record) is { Offset: not null } letter ? $"{letter.Topic}:{letter.Partition}:{letter.Offset}" : null,
        };

    private static async Task TryAsync(ConsumedRecord record, List<TraceStep> steps, Func<Task> look)
    {
        try
        {
            await look();
        }
        catch (AdminException e) when (e.Error.IsDenial() || e is UnusableTopicException)
        {
            steps.Add(new TraceStep.Unchecked(record, e.Message));
        }
    }

    private async Task<TraceStep> WrittenAsync(ConsumedRecord record)
    {
        if (record.Producer is not { IsTransactional: true } producer)
            return new TraceStep.Written(record, null, IsCommitted: true);
        var committed = await admin.Records.OpenAsync(
            [record.Partition],
            new OffsetPosition.At(record.Offset),
            new OffsetPosition.At(record.Offset + 1)
        );
        var owner = (await admin.Transactions.DescribeManyAsync()).FirstOrDefault(transaction => transaction.ProducerId == producer.Id);
        return new TraceStep.Written(
            record,
            owner?.Id,
            committed.Ends[record.Partition] <= record.Offset ? null : await committed.ReadAsync(cancellation).AnyAsync(cancellation)
        );
    }

    private async Task AddGroupsAsync(ConsumedRecord record, List<TraceStep> steps)
    {
        foreach (var (group, lags) in _groups)
        {
            if (lags.FirstOrDefault(lag => lag.Partition == record.Partition) is not { } own)
                continue;
            var step = new TraceStep.Read(record, group.Group, own.Committed > record.Offset, own.Committed, Attempts: 0);
            if (group.IsQueue)
                await TryAsync(record, steps, async () => step = await WithDeliveriesAsync(step));
            steps.Add(step);
        }
    }

    /// <summary>Adds a share group's delivery attempts to a trace step, from the state records that compaction has retained.</summary>
    private async Task<TraceStep.Read> WithDeliveriesAsync(TraceStep.Read step)
    {
        const sbyte Available = 0;
        var ((topic, partition), offset, isBelowStart) = (step.Record.Partition, step.Record.Offset, step.HasPassed);
        var topicId = (await admin.Cluster.RequireTopicAsync(topic)).Id;
        await foreach (
            var stored in admin.Records.ReadShardAsync(
                "__share_group_state",
                $"{step.Group}:{new TopicIdPartition(topicId, partition)}",
                cancellation
            )
        )
        {
            if (
                VersionPrefix.Decode<ShareSnapshotKey>(stored.Key) is not { } key
                || (key.GroupId, key.TopicId, key.Partition) != (step.Group, topicId, partition)
            )
                continue;
            var isSnapshot = stored.Key is [0, 0, ..];
            var ranges = isSnapshot
                ? VersionPrefix
                    .Decode<ShareSnapshotValue>(stored.Value)
                    ?.StateBatches.Select(range => (range.FirstOffset, range.LastOffset, range.DeliveryState, range.DeliveryCount))
                : VersionPrefix
                    .Decode<ShareUpdateValue>(stored.Value)
                    ?.StateBatches.Select(range => (range.FirstOffset, range.LastOffset, range.DeliveryState, range.DeliveryCount));
            step = isSnapshot ? step with { HasPassed = isBelowStart } : step;
            foreach (var (_, _, state, count) in ranges?.Where(range => range.FirstOffset <= offset && offset <= range.LastOffset) ?? [])
                step = step with { HasPassed = isBelowStart || state != Available, Attempts = Math.Max(step.Attempts, count) };
        }

        return step;
    }

    /// <summary>
    /// Returns the topics that may contain a copy of the record. Adds a trace step if the record is still pending in an exchange.
    /// </summary>
    private async Task<IEnumerable<string>> FindTargetsAsync(ConsumedRecord record, List<TraceStep> steps)
    {
        var (client, targets) = (new ExchangeClient(admin), _failureTopics.Append(DeadLetter.Of(record).Topic));
        if (await client.FindAsync([record.Partition.Topic]) is [var exchange])
        {
            var report = (await client.ReportAsync(exchange, PendingMax, record.HeaderText(exchange.IdHeader) ?? ""))[
                record.Partition.Partition
            ];
            steps.AddRange(
                report
                    .Pending.Where(message => message.Offset == record.Offset)
                    .Select(message => new TraceStep.Pending(record, message.State, message.DueMs))
            );
            targets = exchange.Targets;
        }

        return targets.OfType<string>().Distinct(StringComparer.Ordinal);
    }

    private async Task<List<ConsumedRecord>> FindCopiesAsync(ConsumedRecord record, string topic)
    {
        var partitions = (await admin.Cluster.RequireTopicAsync(topic)).Ids;
        var fetcher = await admin.Records.OpenAsync(
            partitions,
            new OffsetPosition.Since(Math.Max(0, record.TimestampMs - DeadLetterClient.ClockSlackMs)),
            isCommittedOnly: false
        );
        using var notice = admin.Cluster.Waits.Begin(() => $"the search in {topic}");
        var address = record.Address;
        return await fetcher
            .ReadAsync(cancellation)
            .Where(copy => copy.Headers.Count > 0 && OriginOf(copy) == address)
            .Take(CopiesMax)
            .ToListAsync(cancellation);
    }
}

/// <summary>A fact about a record, or about one of its copies. Immutable.</summary>
public abstract record TraceStep(ConsumedRecord Record)
{
    /// <summary>The record was written to its partition.</summary>
    /// <param name="IsCommitted">Null while its transaction, or an earlier one, is open.</param>
    public sealed record Written(ConsumedRecord Record, string? TransactionalId, bool? IsCommitted) : TraceStep(Record);

    /// <summary>The record's value is schema-encoded, and <c>Value</c> is the decoding result.</summary>
    public sealed record Decoded(ConsumedRecord Record, SchemaContent Value) : TraceStep(Record);

    /// <summary>A group's progress relative to the record.</summary>
    /// <param name="Attempts">The delivery attempts in a share group; 0 if unknown.</param>
    public sealed record Read(ConsumedRecord Record, string Group, bool HasPassed, long? Committed, int Attempts) : TraceStep(Record);

    public sealed record Pending(ConsumedRecord Record, string State, long DueMs) : TraceStep(Record);

    public sealed record Unchecked(ConsumedRecord Record, string Reason) : TraceStep(Record);
}
