using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Lists the topics of the queues bound to a dead-letter exchange. The trace and redrive tools use this LogCluster extension.
/// </summary>
internal static class DeadLetterTargets
{
    public static ManagementResponse List(ApiCall call) =>
        call.Many(Find(call), queue => new() { ["topic"] = queue.Record.Topic, ["last"] = queue.Options.DeadLetterExchange is null });

    /// <summary>
    /// Lists the queues whose dead letters may reach this topic's queue. A redrive trusts a message header to choose among them. The list
    /// therefore omits queues over existing Kafka topics, and routes whose owner has lost a permission.
    /// </summary>
    public static ManagementResponse ListOrigins(ApiCall call, string topic)
    {
        var queues = call.Visible<AmqpQueue>(host: null).FindAll(queue => queue.Record.OwnsTopic);
        HashSet<Destination> entries = [.. queues.Where(queue => queue.Record.Topic == topic)];
        for (var open = new Stack<Destination>(entries); open.TryPop(out var target); )
        {
            foreach (var (source, binding) in call.Topology.BindingsTo(target))
            {
                if (RouteOwner.Of(binding).MayRoute(call.Node.Services.Authorizer, (AmqpExchange)source, target) && entries.Add(source))
                    open.Push(source);
            }
        }

        var parked = entries
            .OfType<AmqpQueue>()
            .SelectMany(target => target.Record.ParkedFrom, (target, name) => (target.VirtualHost, name))
            .ToHashSet();
        return call.Many(queues.Where(queue => IsOrigin(queue) || parked.Contains((queue.VirtualHost, queue.Name))), queue =>
            new() { ["topic"] = queue.Record.Topic }
        );

        bool IsOrigin(AmqpQueue queue) =>
            EntriesOf(queue, call).Any(entries.Contains)
            && new ForwardingRoute(queue, queue.Options, call.Topology, call.Node).FindDenial() is null;
    }

    public static IEnumerable<AmqpQueue> Find(ApiCall call)
    {
        var entries = call.Visible<Destination>(host: null);
        var targets = entries
            .SelectMany(call.Topology.BindingsTo, (target, binding) => (binding.Source, Target: target))
            .ToLookup(way => way.Source.Id, way => way.Target);
        var reached = entries.OfType<AmqpQueue>().SelectMany(queue => EntriesOf(queue, call)).ToHashSet();
        for (var open = new Stack<Destination>(reached); open.TryPop(out var entry); )
        {
            foreach (var target in targets[entry.Id])
            {
                if (reached.Add(target))
                    open.Push(target);
            }
        }

        reached.UnionWith(entries.Where(entry => entry is AmqpQueue { Record.ParkedFrom: [_, ..] }));
        return reached.OfType<AmqpQueue>().Where(queue => queue.Record.OwnsTopic);
    }

    /// <summary>Returns the first hops of a queue's dead letters: its dead-letter target, and its parking queue.</summary>
    private static IEnumerable<Destination> EntriesOf(AmqpQueue queue, ApiCall call) =>
        new[]
        {
            EntryOf(queue, call),
            queue.Options.ParkingQueue is { } name ? call.Find(queue.VirtualHost, name, isQueue: true) : null,
        }.OfType<Destination>();

    private static Destination? EntryOf(AmqpQueue queue, ApiCall call) =>
        queue.Options switch
        {
            { OwnDeadLetterQueue: { } own } => call.Find(queue.VirtualHost, own, isQueue: true),
            { DeadLetterExchange: "", DeadLetterKey: { } key } => call.Find(queue.VirtualHost, key, isQueue: true),
            { DeadLetterExchange: { } exchange } => call.Find(queue.VirtualHost, exchange, isQueue: false),
            _ => null,
        };
}
