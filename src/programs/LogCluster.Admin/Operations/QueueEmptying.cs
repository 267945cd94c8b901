using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Queues;
using LogCluster.Records;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Purges a queue's messages or moves them to another queue, including all that are present when the plan is applied. Running consumers are
/// paused meanwhile, except during an AMQP purge.
/// </summary>
/// <param name="target">Null for a purge.</param>
public sealed class QueueEmptying(AdminClient admin, QueueInfo queue, QueueInfo? target)
{
    /// <summary>
    /// The maximum number of messages that a move copies before discarding the originals. This limits duplicates after a failure.
    /// </summary>
    private const int StepMessagesMax = 1_000;

    /// <summary>The maximum bytes per step, so that a step finishes within the grace period after Ctrl-C.</summary>
    private static int StepBytesMax => Knob.Of(4 << 20);

    private bool IsAmqpPurge => target is null && queue.IsDeclared;

    public async Task<EmptyingPlan> PlanAsync()
    {
        var (ready, unacknowledged) = (
            queue.Figures.Ready ?? throw new AdminException($"The queue {queue.Name} is unavailable, so its messages cannot be read."),
            queue.Figures.Unacknowledged ?? 0
        );
        if (IsAmqpPurge)
            return new(ready, Pauses: false, [new PlanWarning.MessagesPurged(ready, unacknowledged)]);
        var guard = (await OffsetPlan.OfAsync(admin, queue.RequireGroup(), [])).Warnings;
        var pauses = guard.Contains(new PlanWarning.GroupRunning(queue.RequireGroup(), CanBeHeld: true));
        List<PlanWarning> warnings = pauses ? [new PlanWarning.ConsumersPaused()] : [.. guard];
        var ids = await TopicIdsAsync();
        if (target is null)
            return new(ready + unacknowledged, pauses, [new PlanWarning.MessagesPurged(ready + unacknowledged, KeptCount: 0), .. warnings])
            {
                TopicIds = ids,
            };

        var topic = target.RequireTopic();
        if (queue.Topics.Contains(topic, StringComparer.Ordinal))
            throw new AdminException($"The queue {queue.Name} reads the topic {topic} itself, so it would get the messages again.");
        var messages = await FindExactAsync();
        var redriven = await new RedrivenLetters(admin, queue).FindAsync(CancellationToken.None);
        if (target.Limit != default)
            _ = await ReadFittingAsync(messages, redriven, target).LongCountAsync();
        if (redriven.Count > 0)
            warnings.Add(new PlanWarning.RedrivenLettersOmitted(redriven.Count));
        if (unacknowledged > 0)
            warnings.Add(new PlanWarning.UnacknowledgedMoved(unacknowledged));
        if (!target.IsDeclared)
            warnings.Add(new PlanWarning.RecordsRepeated(topic));
        return new(Math.Max(0, ready + unacknowledged - redriven.Count), pauses, warnings) { TopicIds = ids };
    }

    /// <summary>
    /// Purges or moves the messages, and returns their count. A move copies and then discards in steps, so a failure loses nothing but may
    /// duplicate one step. Cancellation waits for the current step.
    /// </summary>
    public async Task<long> ApplyAsync(EmptyingPlan plan, CancellationToken cancellation)
    {
        if (IsAmqpPurge)
        {
            await new ManagementClient(admin.Cluster).PurgeAsync(queue.Vhost, queue.Name);
            return plan.Count;
        }

        var group = queue.RequireGroup();
        try
        {
            await (plan.Pauses ? admin.Holds.HoldAsync(group) : admin.Holds.RequireChangeableAsync(group));
            var messages = await (target is null ? OpenMessages.FindAsync(admin, group) : FindExactAsync());
            var count = target is null ? plan.Count : await MoveAsync(plan, messages, target, cancellation);
            await EndAsync(plan, messages.Ends);
            return count;
        }
        finally
        {
            if (plan.Pauses)
                await admin.Holds.ReleaseAsync(group);
        }
    }

    private async Task EndAsync(EmptyingPlan plan, Dictionary<TopicPartition, long> ends)
    {
        // Records are read, written and ended by the names of their topics, which a new queue of the same name gets too.
        if (plan.TopicIds.Except(await TopicIdsAsync()).Select(topic => topic.Name).FirstOrDefault() is { } deleted)
            throw new AdminException(
                $"The topic {deleted} was deleted during the operation, so no further messages were removed from {queue.Name}."
            );
        await admin.Commits.EndBelowAsync(queue.RequireGroup(), ends);
    }

    private async Task<OpenMessages> FindExactAsync() =>
        (await OpenMessages.FindAsync(admin, queue.RequireGroup())).RequireExact(queue.Name, "A move");

    private async Task<List<(string Name, Uuid Id)>> TopicIdsAsync() =>
        [
            .. (await admin.Cluster.DescribeAsync([.. queue.Topics, .. target?.Topics ?? []])).Topics.Values.Select(one =>
                (one.Name, one.Id)
            ),
        ];

    /// <summary>
    /// Reads the messages to move, and throws at the first that does not fit. The target would otherwise drop messages or exceed its limit.
    /// </summary>
    private async IAsyncEnumerable<ConsumedRecord> ReadFittingAsync(
        OpenMessages messages,
        HashSet<(TopicPartition, long)> redriven,
        QueueInfo into
    )
    {
        var (count, bytes) = (into.Figures.Ready ?? 0, 0L);
        if (into.Limit.Bytes is not null)
        {
            await foreach (var record in (await OpenMessages.FindAsync(admin, into.RequireGroup())).ReadAsync(CancellationToken.None))
                bytes += record.Value?.Length ?? 0;
        }

        await foreach (
            var record in messages.ReadAsync(CancellationToken.None).Where(one => !redriven.Contains((one.Partition, one.Offset)))
        )
        {
            (count, bytes) = (count + 1, bytes + (record.Value?.Length ?? 0));
            if (count > into.Limit.Count || bytes > into.Limit.Bytes)
                throw new AdminException(
                    $"The messages of {queue.Name} would exceed the length limit of {into.Name}, so they were not moved. Choose "
                        + "another queue."
                );
            yield return record;
        }
    }

    private async Task<long> MoveAsync(EmptyingPlan plan, OpenMessages messages, QueueInfo into, CancellationToken cancellation)
    {
        var (count, stepBytes) = (0L, 0L);
        Dictionary<TopicPartition, long> ends = [];
        using var producer = await RecordProducer.CreateAsync(
            admin.Cluster,
            await admin.Cluster.RequireTopicAsync(into.RequireTopic()),
            new() { Codec = CompressionCodec.Gzip }
        );
        var redriven = await new RedrivenLetters(admin, queue).FindAsync(cancellation);
        await foreach (var record in ReadFittingAsync(messages, redriven, into))
        {
            await producer.AppendAsync(
                partition: null,
                admin.Cluster.Time.WallClockMs(),
                record.Key,
                record.Value,
                [.. record.Headers.Select(header => RecordHeader.Of(header.Key, header.Value))]
            );
            (count, stepBytes) = (count + 1, stepBytes + record.SizeBytes);
            ends[record.Partition] = record.Offset + 1;
            if (count % StepMessagesMax != 0 && stepBytes < StepBytesMax && !cancellation.IsCancellationRequested)
                continue;
            await producer.FlushAsync();
            await EndAsync(plan, ends);
            stepBytes = 0;
            cancellation.ThrowIfCancellationRequested();
        }

        await producer.FlushAsync();
        return count;
    }
}

/// <summary>A planned purge or move: the number of messages to remove, and whether consumers must be paused.</summary>
public sealed record EmptyingPlan(long Count, bool Pauses, IReadOnlyList<PlanWarning> Warnings)
{
    /// <summary>The names and ids of the source and target queues' topics.</summary>
    internal List<(string Name, Uuid Id)> TopicIds { get; init; } = [];
}
