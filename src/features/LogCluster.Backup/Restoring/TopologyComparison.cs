using LogCluster.Backup.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Compares the exchanges, bindings and policies in the <see cref="RestoreContents"/> with the cluster's current topology.
/// </summary>
/// <param name="topology">Null in a cluster without AMQP.</param>
internal sealed class TopologyComparison(RestorePlan plan, MetadataImage image, TopologyCache? topology)
{
    private RestoreContents Contents => plan.Contents;

    private SavedTopology Saved => Contents.Topology;

    /// <summary>Returns one sentence for each part of the saved topology that is missing from the cluster.</summary>
    public IEnumerable<string> FindDifferences() =>
        [
            .. from exchange in Contents.Exchanges
            where !exchange.Record.IsAutoDelete && (FindByName(exchange) as AmqpExchange)?.Record.Type != exchange.Record.Type
            select $"The exchange {exchange.Name} in {exchange.VirtualHost} is missing, or has another type.",
            .. from exchange in Contents.Exchanges
            where exchange.Alternate is not null && FindByName(exchange) is AmqpExchange { Alternate: null }
            select $"The exchange {exchange.Name} in {exchange.VirtualHost} lacks its alternate exchange {exchange.Alternate}.",
            .. from binding in Contents.Bindings
            where !plan.HasFailed(binding.Target) && FindByName(Saved[binding.Target]) is not null && !Has(binding)
            select $"The exchange {Saved[binding.Source].Name} lacks a binding with the routing key '{binding.Key}' "
                + $"to the {Saved[binding.Target]}.",
            .. from policy in Contents.Policies where !Has(policy) select $"The policy {policy.Name} in {policy.VirtualHost} is missing.",
            .. from policy in Contents.Policies
            where Find(policy) is { } current && !current.Record.Definition.Span.SequenceEqual(policy.Definition.Span)
            select $"The policy {policy.Name} in {policy.VirtualHost} has changed, and its limits may discard restored messages.",
            .. from queue in Contents.DeadLetterQueues
            where !plan.HasFailed(queue.Id) && FindByName(queue) is null
            select $"The dead-letter {queue} is missing, so its dead letters are discarded. Restore it with logctl restore queue.",
        ];

    /// <summary>
    /// Lists the missing exchanges, bindings and policies whose restore could affect other queues. The preview displays this list.
    /// </summary>
    public List<string> FindSharedChanges() =>
        [
            .. from exchange in Contents.Exchanges where FindByName(exchange) is null select $"the exchange {exchange.Name}",
            .. from binding in Contents.Bindings
            where !plan.Items.ContainsKey(binding.Target) && FindByName(Saved[binding.Target]) is not null && !Has(binding)
            select $"a binding from {Saved[binding.Source].Name} to {Saved[binding.Target].Name}",
            .. from policy in Contents.Policies where !Has(policy) select $"the policy {policy.Name}",
        ];

    /// <summary>Returns whether all saved bindings on the routes to a queue lead to the current queue of that name.</summary>
    public bool HasRoutesTo(QueueRecord queue) => Saved.UpstreamOf(queue).SelectMany(target => Saved.BindingsTo[target.Id]).All(Has);

    public bool Has(PolicyRecord policy) => Find(policy) is not null;

    private AmqpPolicy? Find(PolicyRecord saved) =>
        topology?.Policies.Find(known => known.Identity == (saved.VirtualHost, saved.Name, saved.IsOperator));

    /// <summary>
    /// Maps a saved binding to the cluster's current ids. Returns null if its source or target is missing, or a different queue has the
    /// target's name.
    /// </summary>
    public BindingRecord? Translate(BindingRecord saved) =>
        Saved[saved.Target] is AmqpQueue queue && RestoreOrigin.FindQueue(queue.Record, queue.Name, topology, image) is null
            ? null
            : TranslateByName(saved);

    private bool Has(BindingRecord saved) => TranslateByName(saved) is { } binding && topology!.FindBinding(binding) is not null;

    private BindingRecord? TranslateByName(BindingRecord saved) =>
        (FindByName(Saved[saved.Source]), FindByName(Saved[saved.Target])) is ({ } source, { } target)
            ? new()
            {
                Source = source.Id,
                Target = target.Id,
                Key = saved.Key,
                Arguments = saved.Arguments,
                Owner = saved.Owner,
            }
            : null;

    private Destination? FindByName(Destination saved) =>
        saved is AmqpQueue ? topology?.FindQueue(saved.VirtualHost, saved.Name) : topology?.FindExchange(saved.VirtualHost, saved.Name);
}
