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
        using var redrive = await OpenAsync();
        try
        {
            var plan = await redrive.PlanAsync(cancellation);
            if (plan.Open.Count == 0)
                await RejectSourceQueueAsync(cancellation);
            return plan;
        }
        catch (AdminException e) when (e.Fault == AdminFault.OriginUnknown)
        {
            await RejectSourceQueueAsync(cancellation);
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
        using var redrive = await OpenAsync();
        return await redrive.ApplyAsync(plan, _ => { }, cancellation);
    }

    private async Task<Redrive> OpenAsync()
    {
        var query = await QueryAsync();
        return new(admin, query, target: null) { Queue = query.Queue is null ? null : queue };
    }

    /// <summary>
    /// Throws if the user named the source queue instead of its dead-letter queue, because the redrive would misleadingly find nothing.
    /// </summary>
    private async Task RejectSourceQueueAsync(CancellationToken cancellation)
    {
        if (queue.IsDeclared && await FindHoldersAsync(cancellation) is [_, ..] names)
            throw new AdminException(
                $"The dead letters of {queue.Name} are in the queue {string.Join(" and the queue ", names)}. Redrive that queue instead."
            );
    }

    /// <summary>Returns the automatic dead-letter queue, and the targets of the dead-letter exchange in which letters wait.</summary>
    private async Task<List<string>> FindHoldersAsync(CancellationToken cancellation)
    {
        var amqp = new ManagementClient(admin.Cluster);
        List<string> names = await amqp.FindQueueAsync(queue.Vhost, $"{queue.Name}.DLQ") is { } own ? [own.Name] : [];
        var targets = (await amqp.DeadLetterTopicsAsync()).Select(target => target.Topic).ToHashSet(StringComparer.Ordinal);
        var others = (await amqp.StorageAsync()).FindAll(other => other.Vhost == queue.Vhost && other.Name != queue.Name);
        foreach (
            var other in others.Where(other => targets.Contains(other.Topic)).ExceptBy(names, other => other.Name, StringComparer.Ordinal)
        )
        {
            if (!(await amqp.DeadLetterOriginsAsync(other.Topic)).Contains(queue.RequireGroup(), StringComparer.Ordinal))
                continue;
            var counts = await new DeadLetterClient(admin)
                .CountAsync(new(other.Topic, new(queue.RequireTopic())), cancellation)
                .IfAllowedAsync();
            if (counts?.Exists(count => count.Waiting > 0) != false)
                names.Add(other.Name);
        }

        return names;
    }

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
}
