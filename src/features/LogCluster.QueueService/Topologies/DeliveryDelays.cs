using System.Security.Cryptography;
using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Implements the JMS delivery delay with a built-in <see cref="DelayedExchanges">delayed exchange</see> in each virtual host. The message
/// is routed when it is sent, and waits in a <see cref="DelayEnvelope"/> that names its queues. No binding or client reaches that exchange.
/// A queue that is restored alone gets a hidden copy of the saved delay queue, which delivers only that queue's messages.
/// Messages with a duplicate id take the same path, because the exchange deduplicates them.
/// </summary>
internal static class DeliveryDelays
{
    public const string Exchange = AmqpAclNames.DelayExchange;

    private const string TimeAnnotation = DeliveryInstructions.TimeAnnotation;
    private const string IdAnnotation = "id";
    private const string EnvelopeAnnotation = "envelope";

    private static readonly byte[] Route = AmqpMessage.RouteOf(Exchange, "");

    public static bool HasEnvelopes(QueueRecord queue) => queue.DelayedExchange == Exchange || queue.Copy is { Exchange: "" };

    /// <summary>
    /// Returns whether a restored delay queue copy skips a message with this due time, because the original delay queue delivers it.
    /// </summary>
    public static bool LeavesToOriginal(QueueRecord delayQueue, long dueMs) =>
        delayQueue.Copy is { DueMsMax: > 0 } copy && dueMs > copy.DueMsMax;

    /// <summary>
    /// Returns whether a delayed exchange skips a restored queue, because the queue's copy delivers the messages with this due time. A
    /// hidden queue without a copy is about to get one, which covers everything that is due until then.
    /// </summary>
    /// <param name="copies">The copies of that exchange's delay queue.</param>
    public static bool LeavesToCopy(AmqpQueue target, long dueMs, List<AmqpQueue> copies, MetadataImage image) =>
        copies.Where(copy => IsCopyFor(copy.Record, target.Record)).Max(copy => copy.Record.Copy?.DueMsMax) is { } dueMsMax
            ? dueMs <= dueMsMax
            : image.IsHidden(target.Record.Topic);

    /// <summary>Returns the delivery time of a wrapped message, or 0, and its deduplication key, which may be empty.</summary>
    public static (long DueMs, ReadOnlyMemory<byte> Id) InstructionsOf(AmqpMessage wrapped)
    {
        var annotations = wrapped.Properties.ToSections().Annotations;
        return (annotations[TimeAnnotation].Number ?? 0, annotations[IdAnnotation].Data);
    }

    /// <summary>Returns the delay queue of a virtual host, or null if it does not exist.</summary>
    public static AmqpQueue? FindQueue(string virtualHost, TopologyCache topology) =>
        topology.FindExchange(virtualHost, Exchange) is { } exchange ? topology.DelayQueueOf(exchange) : null;

    /// <summary>Returns the delay queues that may have messages for a queue.</summary>
    public static List<AmqpQueue> SourcesOf(AmqpQueue queue, TopologyCache topology)
    {
        var sources = queue.Record.RestoreSerial == 0 ? [] : topology.Queues.FindAll(other => IsCopyFor(other.Record, queue.Record));
        if (FindQueue(queue.VirtualHost, topology) is { } shared)
            sources.Add(shared);
        return sources;
    }

    /// <summary>
    /// Builds the message head for the delay queue, with an envelope that lists the target queues. Throws <see cref="AmqpException"/> for
    /// too many targets.
    /// </summary>
    public static AmqpMessage Wrap(
        AmqpMessage message,
        DeliveryInstructions instructions,
        List<AmqpQueue> targets,
        AmqpQueue delayQueue,
        long wallClockMs
    ) =>
        EnvelopeOf(
            message,
            targets,
            delayQueue,
            instructions: instructions,
            sentMs: message.Properties.Expiration is null ? 0 : wallClockMs
        )
            is { AreDeliverable: true } properties
            ? AmqpMessage.Of(Route, properties, body: [])
            : throw AmqpException.Precondition(
                $"a message with a delivery time or duplicate id has too many target queues ({targets.Count})"
            );

    /// <summary>Builds the whole message with which a dead letter waits in the delay queue for room in its target.</summary>
    public static AmqpMessage WrapLetter(AmqpMessage letter, AmqpQueue target, AmqpQueue delayQueue)
    {
        if (EnvelopeOf(letter, [target], delayQueue) is { AreDeliverable: true } properties)
            return AmqpMessage.Of(Route, properties, letter.Body.Span);
        var placeholder = AmqpMessage.Of(letter.Route, new(BasicProperties.Persistent.Bytes), body: []);
        return AmqpMessage.Of(Route, EnvelopeOf(placeholder, [target], delayQueue, letter.Head.Length), letter.Bytes.Span);
    }

    /// <summary>Returns the head and the body that the targets of a due message receive. The delay counts towards its TTL.</summary>
    public static (AmqpMessage Head, ReadOnlyMemory<byte> Body) ContentOf(AmqpMessage waiting, long wallClockMs)
    {
        var envelope = EnvelopeIn(waiting) ?? new();
        var headBytes = Math.Clamp(envelope.HeadBytes, 0, waiting.Body.Length);
        var head = headBytes > 0 ? waiting.Body[..headBytes] : envelope.Head;
        var original = AmqpMessage.TryJoin(head.Span, body: []) ?? waiting.WithoutBody();
        if (envelope.SentMs > 0)
            original = original.With(original.Properties.AfterWaiting(wallClockMs - envelope.SentMs));
        return (original, waiting.Body[headBytes..]);
    }

    private static DelayEnvelope? EnvelopeIn(AmqpMessage waiting) =>
        VersionPrefix.Decode<DelayEnvelope>(waiting.Properties.ToSections().Annotations[EnvelopeAnnotation].Data);

    private static MessageProperties EnvelopeOf(
        AmqpMessage message,
        List<AmqpQueue> targets,
        AmqpQueue delayQueue,
        int headBytes = 0,
        DeliveryInstructions instructions = default,
        long sentMs = 0
    )
    {
        var envelope = new DelayEnvelope
        {
            Head = message.Head,
            HeadBytes = headBytes,
            SentMs = sentMs,
            DelayQueue = delayQueue.Id,
            Targets = targets.ConvertAll(queue => new DelayEnvelope.Target { Queue = queue.Name, Serial = SerialOf(queue.Record) }),
        };
        var sections = MessageSections.Of(writer =>
            writer
                .Describe(Descriptor.MessageAnnotations)
                .Map()
                .Symbol(TimeAnnotation)
                .Number(FormatCode.Signed64, instructions.DueMs)
                .Symbol(IdAnnotation)
                .Text(instructions.DuplicateId is { } id ? DeduplicationKeyOf(message, targets[0], id) : null)
                .Symbol(EnvelopeAnnotation)
                .Binary(VersionPrefix.Encode(envelope))
                .End()
        );
        return new(sections.Bytes);
    }

    /// <summary>
    /// Unpacks a due message's envelope, and returns the target queues that still exist. A restore gives the delay queue a new id. Its
    /// messages then match subscriptions by name alone, because a client may have subscribed again before the restore.
    /// </summary>
    public static List<AmqpQueue> TargetsOf(AmqpMessage waiting, AmqpQueue delayQueue, Func<string, AmqpQueue?> findQueue) =>
        EnvelopeIn(waiting) is { } envelope && AmqpMessage.TryJoin(envelope.Head.Span, body: []) is not null
            ? [.. envelope.Targets.Select(target => Resolve(envelope, target, delayQueue.Record, findQueue)).OfType<AmqpQueue>()]
            : [];

    /// <summary>Builds the filter that selects a restored queue's messages from a copy of the backed-up delay queue.</summary>
    public static QueueRecord.DelayCopy CopyOf(QueueRecord delayQueue, QueueRecord saved, string name, int serial) =>
        new()
        {
            Exchange = delayQueue.Copy?.Exchange ?? (HasEnvelopes(delayQueue) ? "" : delayQueue.DelayedExchange),
            DueMsMax = delayQueue.Copy?.DueMsMax ?? 0,
            SavedQueue = delayQueue.Copy?.SavedQueue ?? saved.Name,
            SavedSerial = delayQueue.Copy?.SavedSerial ?? SerialOf(saved),
            SavedDelayQueue = delayQueue.Copy?.SavedDelayQueue ?? StrictSourceOf(saved, delayQueue),
            Queue = name,
            Serial = serial,
        };

    public static bool IsCopyFor(QueueRecord delayQueue, QueueRecord queue) =>
        delayQueue.Copy is { } copy
        && (delayQueue.VirtualHost, copy.Queue, copy.Serial) == (queue.VirtualHost, queue.Name, queue.RestoreSerial);

    /// <summary>Returns the restored queue that a copy of a delay queue serves; null if it was deleted.</summary>
    public static AmqpQueue? TargetOf(QueueRecord delayQueue, Func<string, AmqpQueue?> findQueue) =>
        delayQueue.Copy is { } copy && findQueue(copy.Queue) is { } queue && IsCopyFor(delayQueue, queue.Record) ? queue : null;

    /// <summary>Limits a duplicate id to its address. A queue that is created again does not inherit the ids of its predecessor.</summary>
    private static string DeduplicationKeyOf(AmqpMessage message, AmqpQueue target, string id) =>
        Convert.ToBase64String(
            SHA256.HashData([.. message.Route, .. Encoding.UTF8.GetBytes(message.Exchange.Length == 0 ? $"{target.Id}{id}" : id)])
        );

    private static AmqpQueue? Resolve(
        DelayEnvelope envelope,
        DelayEnvelope.Target target,
        QueueRecord delayQueue,
        Func<string, AmqpQueue?> findQueue
    )
    {
        if (delayQueue.Copy is { } copy)
            return target.Queue == copy.SavedQueue && Matches(copy.SavedSerial, copy.SavedDelayQueue)
                ? TargetOf(delayQueue, findQueue)
                : null;
        return findQueue(target.Queue) is { } queue && Matches(SerialOf(queue.Record), StrictSourceOf(queue.Record, delayQueue))
            ? queue
            : null;

        bool Matches(int serial, Uuid strictSource) =>
            target.Serial == serial || (!strictSource.IsZero && envelope.DelayQueue != strictSource);
    }

    /// <summary>
    /// Returns the id of the only delay queue whose envelopes must match the queue's serial number. Zero means that all envelopes must
    /// match.
    /// </summary>
    private static Uuid StrictSourceOf(QueueRecord queue, QueueRecord delayQueue) => queue.RestoreSerial == 0 ? delayQueue.Id : Uuid.Zero;

    private static int SerialOf(QueueRecord queue) => queue.RestoreSerial != 0 ? queue.RestoreSerial : queue.Subscription?.Serial ?? 0;
}
