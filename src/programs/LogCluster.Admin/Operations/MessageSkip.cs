using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Positions;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Skips one message of any group. The leader of an AMQP queue does that itself, so read permission suffices and the queue's dead-letter
/// exchange applies. Other groups, and copies into a topic, use a <see cref="HeldSkip"/>.
/// </summary>
/// <param name="targetTopic">The topic, or the topic of the queue, that receives a copy; null for the queue's dead-letter target.</param>
/// <param name="discards">Whether to keep no copy, even if the queue has a dead-letter target.</param>
public sealed class MessageSkip(AdminClient admin, string group, TopicPartition partition, string? targetTopic, bool discards)
{
    private readonly ManagementClient _amqp = new(admin.Cluster);

    /// <summary>Selects the message to skip, and determines where its copy goes.</summary>
    /// <param name="offset">The message that a preview has shown; null for the one that has failed most often.</param>
    public async Task<MessageSkipPlan> PlanAsync(long? offset, CancellationToken cancellation)
    {
        var queues = await _amqp.StorageAsync();
        var queue = queues.Find(one => one.Group == group);
        var target = queues.Find(one =>
            one.Vhost == queue?.Vhost && queue.Topic == group && one.Topic == targetTopic && one.Group == targetTopic
        );
        if (queue is null || (targetTopic is not null && target is null))
            return await PlanHeldAsync(targetTopic ?? (discards ? null : await FindDefaultTopicAsync()), offset, cancellation);
        var record = await new RecordSkip(admin, group).ChooseInQueueAsync(partition, offset, isByLeader: true, cancellation);
        var targets = await SkipAsync(isDryRun: true);
        return new(record, targets, [], [targets is [] ? new PlanWarning.MessageSkipped() : new PlanWarning.MessageParked(targets)], () =>
            SkipAsync(isDryRun: false)
        );

        async Task<List<string>> SkipAsync(bool isDryRun)
        {
            var names = await _amqp.ChangeAsync(
                "POST",
                ["queues", queue.Vhost, queue.Name, "skip"],
                new()
                {
                    ["partition"] = partition.Partition,
                    ["offset"] = record.Offset,
                    ["target"] = target?.Name,
                    ["discard"] = discards,
                    ["dry_run"] = isDryRun,
                }
            );
            return [.. names!.AsArray().Select(name => $"{name}")];
        }
    }

    private async Task<MessageSkipPlan> PlanHeldAsync(string? topic, long? offset, CancellationToken cancellation)
    {
        var skip = new HeldSkip(admin, group, partition, topic);
        var plan = await skip.PlanAsync(offset, cancellation);
        return new(plan.Skip.Record, topic is null ? [] : [topic], [.. plan.Skip.Offsets.Moves], plan.Warnings, () =>
            skip.ApplyAsync(plan)
        );
    }

    private async Task<string?> FindDefaultTopicAsync() =>
        (await admin.Groups.DescribeAsync(group)).IsQueue
        && await admin.Configs.ReadAsync(ResourceName.Group(group), DeadLetterClient.TopicKey) is { Length: > 0 } topic
            ? topic
            : null;
}

/// <summary>The message to skip, and the effects of skipping it.</summary>
/// <param name="Targets">The queues or the topic that receive the message; empty if it is discarded.</param>
/// <param name="Moves">The offset that a consumer group commits; empty for a queue.</param>
public sealed record MessageSkipPlan(
    ConsumedRecord Record,
    IReadOnlyList<string> Targets,
    IReadOnlyList<OffsetMove> Moves,
    IReadOnlyList<PlanWarning> Warnings,
    Func<Task> ApplyAsync
);
