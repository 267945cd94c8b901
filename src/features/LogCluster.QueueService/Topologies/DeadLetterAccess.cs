using LogCluster.Core.Security;
using LogCluster.QueueService.Runtime;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Restricts an automatic dead-letter queue to the users who may read its source queue. The rule uses the source's name, so it still
/// applies after the source is deleted. A queue that a client has declared stores that name before it receives the first dead letter.
/// </summary>
internal static class DeadLetterAccess
{
    /// <summary>Returns the names of the queues whose messages the broker moves to this queue by default; none for other queues.</summary>
    public static List<string> SourcesOf(AmqpQueue queue, TopologyCache topology)
    {
        if (AutoCreatedQueues.SourceOf(queue.Name) is not { } stem)
            return [];
        var parked = AutoCreatedQueues.ParkedSourceOf(queue.Name);
        List<string> sources = [.. new[] { stem, parked }.OfType<string>().Where(IsSource)];
        if (new QueueArguments(queue.Arguments).IsAutoCreated && !sources.Contains(parked ?? stem, StringComparer.Ordinal))
            sources.Add(parked ?? stem);
        return sources;

        bool IsSource(string name) =>
            queue.Record.ParkedFrom.Contains(name) || topology.FindQueue(queue.VirtualHost, name)?.Options.AutomaticQueue == queue.Name;
    }

    /// <summary>Returns whether a queue remembers this source, so that it stays restricted whatever happens to the source.</summary>
    public static bool Remembers(AmqpQueue queue, AmqpQueue source) =>
        new QueueArguments(queue.Arguments).IsAutoCreated || queue.Record.ParkedFrom.Contains(source.Name);

    /// <summary>Returns the topic and the group of each source, which a reader of the queue must also be allowed to read.</summary>
    public static IEnumerable<Protection> ProtectionsOf(AmqpQueue queue, TopologyCache topology, AmqpContext node) =>
        from source in SourcesOf(queue, topology)
        let name = ResourceNames.Of(queue.VirtualHost, source, node.Config.AmqpVirtualHosts)
        from resource in new[] { Resource.Topic(name), Resource.Group(name) }
        select new Protection(resource, new(queue.VirtualHost, source));
}
