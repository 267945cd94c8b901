using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Our own call: the topics of the queues that are bound behind a dead-letter exchange, for the trace and the redrive of our tools.
/// </summary>
internal static class DeadLetterTargets
{
    public static ManagementResponse List(ApiCall call) =>
        call.Many(Find(call), queue => new() { ["topic"] = queue.Record.Topic, ["last"] = queue.Options.DeadLetterExchange is null });

    public static IEnumerable<AmqpQueue> Find(ApiCall call)
    {
        var entries = call.Visible<Destination>(host: null);
        var targets = entries
            .SelectMany(call.Topology.BindingsTo, (target, binding) => (binding.Source, Target: target))
            .ToLookup(way => way.Source.Id, way => way.Target);
        var reached = entries.OfType<AmqpQueue>().Select(queue => EntryOf(queue, call)).OfType<Destination>().ToHashSet();
        for (var open = new Stack<Destination>(reached); open.TryPop(out var entry); )
        {
            foreach (var target in targets[entry.Id])
            {
                if (reached.Add(target))
                    open.Push(target);
            }
        }

        return reached.OfType<AmqpQueue>().Where(queue => queue.Record.OwnsTopic);
    }

    private static Destination? EntryOf(AmqpQueue queue, ApiCall call) =>
        queue.Options switch
        {
            { DeadLetterExchange: "", DeadLetterKey: { } key } => call.Find(queue.VirtualHost, key, isQueue: true),
            { DeadLetterExchange: { } exchange } => call.Find(queue.VirtualHost, exchange, isQueue: false),
            _ => null,
        };
}
