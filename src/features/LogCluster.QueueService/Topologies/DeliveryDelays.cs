using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Implements the JMS delivery delay with a built-in <see cref="DelayedExchanges">delayed exchange</see> in each virtual host. The message
/// is routed when it is sent, and waits in a <see cref="DelayEnvelope"/> that names its queues. No binding or client reaches that exchange.
/// </summary>
internal static class DeliveryDelays
{
    public const string Exchange = "amq.delay";

    private const string TimeAnnotation = "x-opt-delivery-time";
    private const string EnvelopeAnnotation = "envelope";

    private static readonly byte[] Route = AmqpMessage.RouteOf(Exchange, "");

    /// <summary>Returns the milliseconds from this wall-clock time to a message's delivery time; 0 if it has none or is due.</summary>
    public static long DelayMsOf(MessageProperties properties, long wallClockMs) =>
        properties.IsAmqp10 && properties.ToSections().Annotations[TimeAnnotation].Number is { } dueMs && dueMs > wallClockMs
            ? Math.Min(dueMs - wallClockMs, QueueArguments.DurationMsMax)
            : 0;

    /// <summary>Returns the delay queues that may have messages for a queue.</summary>
    public static List<AmqpQueue> SourcesOf(AmqpQueue queue, TopologyCache topology) =>
        topology.FindExchange(queue.VirtualHost, Exchange) is { } exchange && topology.DelayQueueOf(exchange) is { } shared ? [shared] : [];

    /// <summary>Returns the head under which a message waits. Throws <see cref="AmqpException"/> for too many targets.</summary>
    public static AmqpMessage Wrap(AmqpMessage message, List<AmqpQueue> targets, AmqpQueue delayQueue)
    {
        var envelope = new DelayEnvelope
        {
            Head = message.Head,
            DelayQueue = delayQueue.Id,
            Targets = targets.ConvertAll(queue => new DelayEnvelope.Target { Queue = queue.Name, Serial = SerialOf(queue) }),
        };
        var sections = MessageSections.Of(writer =>
            writer
                .Describe(Descriptor.MessageAnnotations)
                .Map()
                .Symbol(TimeAnnotation)
                .Value(message.Properties.ToSections().Annotations[TimeAnnotation])
                .Symbol(EnvelopeAnnotation)
                .Binary(VersionPrefix.Encode(envelope))
                .End()
        );
        return new MessageProperties(sections.Bytes) is { AreDeliverable: true } properties
            ? AmqpMessage.Of(Route, properties, body: [])
            : throw AmqpException.Precondition($"a message with a delivery time has too many target queues ({targets.Count})");
    }

    /// <summary>
    /// Returns the published head of a due message, and those of its queues that still exist. A restore gives the delay queue a new id.
    /// Its messages then match subscriptions by name alone, because a client may have subscribed again before the restore.
    /// </summary>
    public static (AmqpMessage Head, List<AmqpQueue> Targets) Unwrap(
        AmqpMessage waiting,
        AmqpQueue delayQueue,
        Func<string, AmqpQueue?> findQueue
    ) =>
        VersionPrefix.Decode<DelayEnvelope>(waiting.Properties.ToSections().Annotations[EnvelopeAnnotation].Data) is { } envelope
        && AmqpMessage.TryJoin(envelope.Head.Span, body: []) is { } head
            ? (
                head,
                [
                    .. from target in envelope.Targets
                    let queue = findQueue(target.Queue)
                    where queue is not null && (SerialOf(queue) == target.Serial || envelope.DelayQueue != delayQueue.Id)
                    select queue,
                ]
            )
            : (waiting.WithoutBody(), []);

    private static int SerialOf(AmqpQueue queue) => queue.Record.Subscription?.Serial ?? 0;
}
