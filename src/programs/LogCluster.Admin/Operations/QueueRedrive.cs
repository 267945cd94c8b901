using LogCluster.Admin.Amqp;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Consumers;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Queues;
using LogCluster.Admin.Topics;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Runs a <see cref="Redrive"/> of a queue's dead letters, and removes them from that queue. For a share group with a dead-letter topic, it
/// redrives the records that the group dead-lettered.
/// </summary>
/// <param name="filter">Selects the dead letters. It identifies the origin by topic name.</param>
public sealed class QueueRedrive(AdminClient admin, QueueInfo queue, DeadLetterFilter filter)
{
    public async Task<RedrivePlan> PlanAsync(CancellationToken cancellation)
    {
        var query = await QueryAsync();
        using var redrive = new Redrive(admin, query, target: null);
        try
        {
            var plan = await redrive.PlanAsync(cancellation);
            if (plan.Open.Count == 0)
                await RejectSourceQueueAsync();
            var ofQueues = (await new ManagementClient(admin.Cluster).StorageAsync()).Where(one => one.Topic == one.Group);
            // The own topic of a declared queue has no other readers.
            var warnings = plan.Warnings.Except(ofQueues.Select(one => new PlanWarning.RecordsRepeated(one.Topic)));
            return plan with { Warnings = EndsLetters(query) ? [.. warnings, new PlanWarning.RedrivenLettersEnded()] : [.. warnings] };
        }
        catch (AdminException e) when (e.Fault == AdminFault.OriginUnknown)
        {
            await RejectSourceQueueAsync();
            throw new AdminException(
                $"Not all messages of {queue.Name} are dead letters that name their origin. "
                    + "Redrive the queue that holds the dead letters, select one origin, or move the messages.",
                AdminFault.LettersUnnamed
            );
        }
    }

    /// <summary>Runs the redrive, and returns the number of dead letters sent.</summary>
    public async Task<long> ApplyAsync(RedrivePlan plan, CancellationToken cancellation)
    {
        var query = await QueryAsync();
        using var redrive = new Redrive(admin, query, target: null);
        var count = await redrive.ApplyAsync(plan, _ => { }, cancellation);
        if (EndsLetters(query))
            await EndRedrivenAsync(query, cancellation);
        return count;
    }

    /// <summary>
    /// Throws if the user named the source queue instead of its dead-letter queue, because the redrive would misleadingly find nothing.
    /// </summary>
    private async Task RejectSourceQueueAsync()
    {
        if (queue.IsDeclared && await new ManagementClient(admin.Cluster).FindQueueAsync(queue.Vhost, $"{queue.Name}.DLQ") is { } own)
            throw new AdminException($"The dead letters of {queue.Name} are in the queue {own.Name}. Redrive that queue instead.");
    }

    /// <summary>Returns whether to discard the redriven dead letters: they are the queue's own messages, and it has no consumers.</summary>
    private bool EndsLetters(DeadLetterQuery query) => query.Queue is not null && queue.Figures is { Consumers: 0, Ready: > 0 };

    private async Task<DeadLetterQuery> QueryAsync()
    {
        var group = queue.RequireGroup();
        if (!queue.IsDeclared && await admin.Configs.ReadAsync(ResourceName.Group(group), DeadLetterClient.TopicKey) is { Length: > 0 } own)
            return new(own, filter with { Group = group });
        // The topic still has the letters that the queue has acknowledged.
        _ = (await OpenMessages.FindAsync(admin, group)).RequireExact(queue.Name, "A redrive");
        return (await admin.Commits.FetchAsync(group)).ToList() is [var (id, start)]
            ? new(id.Topic, filter, id.Partition, new OffsetPosition.At(start.Offset)) { Queue = group }
            : throw new AdminException($"The queue {queue.Name} has no dead-letter topic, and does not read exactly one partition.");
    }

    /// <summary>Discards the dead letters that precede the first one not yet redriven.</summary>
    private async Task EndRedrivenAsync(DeadLetterQuery query, CancellationToken cancellation)
    {
        var ends = new Dictionary<TopicPartition, long>();
        var letters = new DeadLetterClient(admin).ReadAsync(query with { Filter = new() }, cancellation);
        await foreach (var (letter, _) in letters.TakeWhile(one => one.IsRedriven))
            ends[letter.Record.Partition] = letter.Record.Offset + 1;
        await admin.Commits.EndBelowAsync(queue.RequireGroup(), ends);
    }
}
