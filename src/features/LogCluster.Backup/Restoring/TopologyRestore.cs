using LogCluster.Backup.Runtime;
using LogCluster.Metadata.Controllers;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Declares the queues, exchanges, bindings and policies of a restore, with their former owners. Existing definitions are never replaced.
/// </summary>
internal sealed class TopologyRestore(BackupContext node, RestorePlan plan, Retries retries)
{
    /// <summary>The tolerated clock skew between brokers.</summary>
    private const int ClockSkewMsMax = 5_000;

    private RestoreContents Contents => plan.Contents;

    /// <summary>Declares a restored queue, whose topic and group already carry its id.</summary>
    public async Task DeclareAsync(PlannedQueue queue)
    {
        var record = queue.Target;
        record.TopicId = node.Image.FindTopic(record.Topic)?.Id
            ?? throw new PermanentFailureException($"the topic {record.Topic} is missing");
        (record.Phase, record.MetadataOffset) = ((sbyte)QueuePhase.Creating, node.Image.NextOffset);
        if ((await ChangeAsync(record)).FindQueue(record.Id) is null)
            throw new PermanentFailureException("a client declared a queue with this name during the restore");
    }

    /// <summary>
    /// Declares a copy of a delay queue, after <see cref="ConnectAsync"/>. A surviving delayed exchange takes over at a due time shortly
    /// afterwards: the copy delivers the earlier messages, and the exchange the later ones.
    /// </summary>
    public async Task DeclareCopyAsync(PlannedQueue queue)
    {
        var (saved, topology) = (queue.Saved, await Definitions.OpenTopologyAsync(node));
        if (
            queue.Target.Copy is { Exchange.Length: > 0 } filter
            && saved.Copy is null
            && !IsBesideOriginal(topology)
            && RestoreOrigin.FindQueue(saved, saved.Name, topology, node.Image) is { } original
            && (original.Id == saved.Id || RestoreOrigin.Of(saved.DelayTopic, node.Image)?.TimeMs >= plan.Point.TimeMs)
        )
            filter.DueMsMax = node.Runtime.WallClockMs + ClockSkewMsMax;
        await DeclareAsync(queue);
    }

    /// <summary>Waits until the surviving delayed exchanges have taken over on every broker's clock, so they skip no new message.</summary>
    public Task AwaitHandoverAsync() =>
        !Contents.IsRenamed && plan.Queues.Exists(queue => queue.Target.Copy?.DueMsMax > 0)
            ? node.PauseAsync(2 * ClockSkewMsMax, retries.Stop)
            : Task.CompletedTask;

    /// <summary>Returns whether the request duplicates a queue that still exists, instead of recovering a deleted queue.</summary>
    private bool IsBesideOriginal(TopologyCache topology) =>
        Contents.IsRenamed && plan.Selection.Queues.Exists(saved => topology.FindQueue(saved.Id) is not null);

    /// <summary>Restores the missing exchanges, bindings and policies.</summary>
    public async Task ConnectAsync()
    {
        var created = new HashSet<Uuid>();
        foreach (var exchange in node.UnlessOmitted(RestorePart.Exchanges, Contents.Exchanges))
        {
            await retries.RunAsync(async () =>
            {
                var topology = await Definitions.OpenTopologyAsync(node);
                // A delayed exchange cannot exist without its delay queue.
                if (
                    topology.FindExchange(exchange.VirtualHost, exchange.Name) is not null
                    || (exchange.DelayQueue is not null && topology.DelayQueueOf(exchange) is not { Phase: QueuePhase.Ready })
                )
                    return;
                var record = VersionPrefix.Decode<ExchangeRecord>(VersionPrefix.Encode(exchange.Record))!;
                record.Id = Uuid.Zero;
                created.Add(exchange.Id);
                await ChangeAsync(record);
            });
        }

        // A restored exchange also needs its bindings to queues that were never deleted, or it would drop their messages.
        var bindings = Contents.Bindings.Union(created.SelectMany(id => Contents.Topology.BindingsFrom[id]));
        await retries.ForEachAsync(node.UnlessOmitted(RestorePart.Bindings, bindings), BindAsync);
        // A policy of higher priority shields existing queues from the others.
        foreach (var policy in node.UnlessOmitted(RestorePart.Policies, Contents.Policies).OrderByDescending(policy => policy.Priority))
            await retries.RunAsync(() => AddAsync(policy));
    }

    private async Task BindAsync(BindingRecord saved)
    {
        var topology = await Definitions.OpenTopologyAsync(node);
        if (new TopologyComparison(plan, node.Image, topology).Translate(saved) is { } binding && topology.FindBinding(binding) is null)
            await ChangeAsync(binding);
    }

    /// <summary>Restores a policy unless it matches an existing queue, whose length or lifetime it could limit.</summary>
    private async Task AddAsync(PolicyRecord policy)
    {
        var topology = await Definitions.OpenTopologyAsync(node);
        if (new TopologyComparison(plan, node.Image, topology).Has(policy))
            return;
        if (
            topology
                .Queues.Where(new AmqpPolicy(policy).Claims)
                .FirstOrDefault(queue =>
                    !queue.IsInMemory && !node.Image.IsHidden(queue.Record.Topic) && !plan.Queues.Exists(one => one.Target.Id == queue.Id)
                )
            is not { } running
        )
        {
            await ChangeAsync(policy);
            return;
        }

        plan.AddDifferences($"The policy {policy.Name} is skipped, because it would change the existing {running}.");
    }

    private async Task<TopologyCache> ChangeAsync(IMessage change)
    {
        var topology = await Definitions.OpenTopologyAsync(node);
        var result = await topology.TryChangeAsync(change) ?? throw new RetryLaterException("the AMQP topology leader does not respond");
        return result.Refusal == 0 ? topology : throw new PermanentFailureException(result.Text);
    }
}
