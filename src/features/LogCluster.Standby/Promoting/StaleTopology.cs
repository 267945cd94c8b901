using LogCluster.Backup.Restoring;
using LogCluster.Core.Buffers;
using LogCluster.QueueService.Topologies;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Steps;

namespace LogCluster.Standby.Promoting;

/// <summary>Finds and removes the AMQP definitions of a former primary, which a restore would leave in place of the source's.</summary>
/// <param name="topology">Null in a cluster without AMQP.</param>
internal sealed class StaleTopology(StandbyContext node, StandbyState state, RestorePlan plan, TopologyCache? topology)
{
    private readonly HashSet<Uuid> _plannedIds = [.. plan.Queues.Select(queue => queue.Target.Id)];
    private readonly HashSet<(string, string)> _plannedNames =
    [
        .. plan.Queues.Select(queue => (queue.Target.VirtualHost, queue.Target.Name)),
    ];

    private SavedTopology Saved => plan.Contents.Topology;

    private IEnumerable<AmqpQueue> LocalQueues => topology?.Queues.Where(queue => !_plannedIds.Contains(queue.Id)) ?? [];

    /// <summary>The local queues that are outside the standby's selection, and so remain.</summary>
    private List<AmqpQueue> OwnQueues => field ??= [.. LocalQueues.Where(queue => !queue.IsInMemory && !state.Selects(queue.Record.Topic))];

    /// <summary>Returns a sentence for each definition that a promotion could not restore.</summary>
    public IEnumerable<string> FindConflicts() =>
        [
            .. from queue in OwnQueues
            where _plannedNames.Contains((queue.VirtualHost, queue.Name))
            select $"The {queue} exists in both clusters. Delete it in this cluster.",
            .. from queue in plan.Contents.DeadLetterQueues
            where !state.Selects(queue.Record.Topic) && topology?.FindQueue(queue.VirtualHost, queue.Name) is null
            select $"The dead-letter {queue} is not copied. Add its topic {queue.Record.Topic} to the selection.",
            .. from policy in plan.Contents.Policies
            where !new TopologyComparison(plan, node.Image, topology).Has(policy) && OwnQueues.Exists(new AmqpPolicy(policy).Claims)
            select $"The source's policy {policy.Name} would change a queue of this cluster. Create the policy here, or delete that queue.",
        ];

    /// <summary>Estimates whether the definitions fit into this node's memory, if one user owns them all.</summary>
    public bool HasRoom()
    {
        var bytes =
            plan.Queues.Sum(queue => Saved[queue.Saved.Id].MemoryBytes)
            + plan.Contents.Exchanges.Sum(exchange => exchange.MemoryBytes)
            + plan.Contents.Bindings.Sum(binding => new AmqpBinding(binding).MemoryBytes);
        return MemoryBudget.RoomOf(bytes, Topology.ShareOf(node.RequireQueueService().Frontend.Node.Budgets.AmqpObjects.LimitBytes) - bytes)
            >= 0;
    }

    /// <summary>Removes the stale definitions. Throws <see cref="RetryLaterException"/> until their groups are free too.</summary>
    public async Task RemoveAsync()
    {
        if (topology is null)
            return;
        var restored = plan.Topics.Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
        await RemoveAsync(
            from queue in LocalQueues
            where queue.IsInMemory ? _plannedNames.Contains((queue.VirtualHost, queue.Name)) : restored.Contains(queue.Record.Topic)
            select queue.Id
        );
        if (plan.Queues.Find(queue => !HasFreeGroup(queue)) is { } waiting)
            throw new RetryLaterException($"the former queue {waiting.Target.Name} is still being deleted");
        if (state.IsKafka || plan.Point.TimeMs == 0 || (state.Include is not [] && plan.Queues is []))
            return;
        var shared = FindOwnExchanges(topology);
        var exchanges = topology.Destinations.OfType<AmqpExchange>().Where(exchange => !shared.Contains(exchange.Id)).ToList();
        await RemoveAsync(exchanges.Where(exchange => !IsSaved(exchange)).Select(exchange => exchange.Id));
        await RemoveAsync(
            from exchange in exchanges
            from binding in topology.BindingsTo(exchange)
            where !IsSaved(binding.Source, binding.Record, exchange)
            select binding.Record.Id
        );
        await RemoveAsync(
            topology
                .Policies.Where(policy => !IsSaved(policy.Record) && !OwnQueues.Exists(policy.Claims))
                .Select(policy => policy.Record.Id)
        );
    }

    private static bool AreEqual<T>(T left, T right)
        where T : class, IMessage<T> => VersionPrefix.Encode(left).AsSpan().SequenceEqual(VersionPrefix.Encode(right));

    /// <summary>Returns the exchanges that lead to a remaining queue, through bindings and alternate exchanges.</summary>
    private HashSet<Uuid> FindOwnExchanges(TopologyCache local)
    {
        var (found, pending) = (new HashSet<Uuid>(), new Queue<Destination>(OwnQueues));
        var byAlternate = local.Destinations.OfType<AmqpExchange>().ToLookup(exchange => (exchange.VirtualHost, exchange.Alternate));
        while (pending.TryDequeue(out var target))
        {
            var sources = local.BindingsTo(target).Select(binding => binding.Source);
            if (target is AmqpExchange)
                sources = sources.Concat(byAlternate[(target.VirtualHost, target.Name)]);
            foreach (var source in sources.Where(source => found.Add(source.Id)))
                pending.Enqueue(source);
        }

        return found;
    }

    private bool HasFreeGroup(PlannedQueue queue) =>
        QueueResources.QueueIdOf(new(ConfigResource.GroupType, queue.Target.Resource), node.Image) is not { } owner
        || owner == $"{queue.Target.Id}"
        || OwnQueues.Exists(own => $"{own.Id}" == owner);

    private bool IsSaved(AmqpExchange exchange)
    {
        if (Saved.Named<AmqpExchange>(exchange.VirtualHost, exchange.Name).FirstOrDefault() is not { } saved)
            return false;
        var local = StandbyContext.CopyOf(exchange.Record);
        (local.Id, local.IsAbandoned) = (saved.Id, saved.Record.IsAbandoned);
        return AreEqual(local, saved.Record);
    }

    private bool IsSaved(Destination source, BindingRecord binding, AmqpExchange target) =>
        Saved
            .Named<AmqpExchange>(target.VirtualHost, target.Name)
            .SelectMany(saved => Saved.BindingsTo[saved.Id])
            .Any(saved =>
                (Saved[saved.Source].Name, saved.Key, saved.Owner) == (source.Name, binding.Key, binding.Owner)
                && saved.Arguments.Span.SequenceEqual(binding.Arguments.Span)
            );

    private bool IsSaved(PolicyRecord policy)
    {
        var local = StandbyContext.CopyOf(policy);
        return plan.Contents.Policies.Exists(saved =>
        {
            local.Id = saved.Id;
            return AreEqual(local, saved);
        });
    }

    private Task RemoveAsync(IEnumerable<Uuid> ids) => ids.ForEachAsync(TopicChanges.ChangesAtOnce, async id =>
        {
            // The final comparison reports the effect of a rejected removal.
            _ = await topology!.TryChangeAsync(new TopologyRemoval { Id = id })
                ?? throw new RetryLaterException("the AMQP topology leader does not respond");
        });
}
