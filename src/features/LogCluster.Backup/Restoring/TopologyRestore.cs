using LogCluster.Backup.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Backup.Restoring;

/// <summary>Declares the queues, exchanges, bindings and policies of a restore, with their former owners. It replaces none.</summary>
internal sealed class TopologyRestore(BackupContext node, RestorePlan plan, Retries retries)
{
    private Definitions Saved => plan.Selection.Definitions;

    /// <summary>Declares a restored queue, whose topic and group already carry its id.</summary>
    public async Task DeclareAsync(PlannedQueue queue)
    {
        var record = queue.Target;
        record.TopicId = node.Image.FindTopic(record.Topic)?.Id ?? throw new InvalidDataException($"the topic {record.Topic} is missing");
        (record.Phase, record.MetadataOffset) = ((sbyte)QueuePhase.Creating, node.Image.NextOffset);
        if ((await ChangeAsync(record)).FindQueue(record.Id) is null)
            throw new InvalidDataException("a client declared a queue with this name during the restore");
    }

    /// <summary>Restores exchanges, bindings and policies. A renamed queue is a copy, so it gets no bindings.</summary>
    public async Task ConnectAsync(IEnumerable<PlannedQueue> declared)
    {
        var queues = declared.Where(queue => queue.Saved.Name == queue.Target.Name).ToList();
        var created = new HashSet<Uuid>();
        var ids = queues.ToDictionary(queue => queue.Saved.Id, queue => queue.Target.Id);
        var delayed = queues.Select(queue => (queue.Saved.VirtualHost, queue.Saved.DelayedExchange)).ToHashSet();
        var sources = Saved.Bindings.Where(binding => ids.ContainsKey(binding.Target)).Select(binding => binding.Source).ToHashSet();
        var targets = ids
            .Keys.Concat(Saved.Exchanges.Where(exchange => plan.Selection.Covers(exchange.Resource)).Select(exchange => exchange.Id))
            .ToHashSet();
        var delaying = Saved
            .Exchanges.Where(one => one.Type == DelayedExchanges.Type && delayed.Contains((one.VirtualHost, one.Name)))
            .Select(one => one.Id)
            .ToHashSet();
        foreach (
            var exchange in Saved.Exchanges.Where(one => sources.Contains(one.Id) || targets.Contains(one.Id) || delaying.Contains(one.Id))
        )
        {
            var savedId = exchange.Id;
            exchange.Id = Uuid.Zero;
            await retries.RunAsync(async () =>
            {
                // A delayed exchange cannot exist without its delay queue.
                var mayDeclare = exchange.Type != DelayedExchanges.Type || delaying.Contains(savedId);
                if ((await Definitions.OpenTopologyAsync(node)).FindExchange(exchange.VirtualHost, exchange.Name) is null)
                    created.Add(savedId);
                var topology = mayDeclare ? await ChangeAsync(exchange) : await Definitions.OpenTopologyAsync(node);
                if (topology.FindExchange(exchange.VirtualHost, exchange.Name) is { } found)
                    ids[savedId] = found.Id;
            });
        }

        foreach (var (savedId, id) in plan.PresentQueues.Where(_ => plan.Selection.IsWide))
        {
            ids[savedId] = id;
            targets.Add(savedId);
        }

        // A restored exchange also needs its bindings to queues that were never deleted, or it would drop their messages.
        await retries.ForEachAsync(
            Saved.Bindings.Where(binding =>
                ids.ContainsKey(binding.Source)
                && (targets.Contains(binding.Target) || delaying.Contains(binding.Source) || created.Contains(binding.Source))
            ),
            binding => BindAsync(binding, ids[binding.Source], ids.GetValueOrDefault(binding.Target, binding.Target))
        );
        await retries.ForEachAsync(
            Saved.Policies.Where(policy => plan.Selection.Covers(ResourceNames.PrefixOf(policy.VirtualHost))),
            AddAsync
        );
    }

    private async Task BindAsync(BindingRecord saved, Uuid source, Uuid target)
    {
        if (target != saved.Target || (await Definitions.OpenTopologyAsync(node)).Destinations.Exists(known => known.Id == target))
            await ChangeAsync(
                new BindingRecord
                {
                    Source = source,
                    Target = target,
                    Key = saved.Key,
                    Arguments = saved.Arguments,
                    Owner = saved.Owner,
                }
            );
    }

    /// <summary>Restores a policy unless it matches an existing queue, whose length or lifetime it could limit.</summary>
    private async Task AddAsync(PolicyRecord policy)
    {
        var topology = await Definitions.OpenTopologyAsync(node);
        if (
            topology.Policies.Exists(known =>
                (known.Record.VirtualHost, known.Record.Name, known.Record.IsOperator)
                == (policy.VirtualHost, policy.Name, policy.IsOperator)
            )
        )
            return;
        if (
            topology
                .Queues.Where(new AmqpPolicy(policy).Claims)
                .FirstOrDefault(queue => !queue.IsInMemory && !node.Image.IsRestoring(queue.Record.Topic))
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
        var result = await topology.TryChangeAsync(change) ?? throw new IOException("the AMQP topology leader does not respond");
        return result.Refusal == 0 ? topology : throw new InvalidDataException(result.Text);
    }
}
