using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;

namespace LogCluster.QueueService.Leaders;

/// <summary>A record that was assigned to a channel under the window's lock, and whose message is still to be read.</summary>
/// <param name="Consumer">Null for basic.get.</param>
internal readonly record struct PendingDelivery(OpenRecord Record, AttachedChannel Channel, QueueConsumer? Consumer, bool IsRedelivered)
{
    /// <summary>The position at which a browser resumes after this message; null for a normal delivery, which the channel holds.</summary>
    public List<long>? Bookmark { get; init; }

    /// <summary>The number of previous deliveries to report, if the queue counts deliveries.</summary>
    private int ShownCount { get; init; }

    private int FailureCount { get; init; }

    /// <summary>The encoded annotations that consumers have added.</summary>
    private ReadOnlyMemory<byte> Annotations { get; init; }

    public static PendingDelivery Of(OpenRecord record, AttachedChannel channel, QueueConsumer? consumer, DeliveryWindow window) =>
        new(record, channel, consumer, window.Consumers.IsRedelivery(record))
        {
            ShownCount = window.Settings.CountsRequeues ? record.DeliveryCount : 0,
            FailureCount = window.Consumers.FailureCountOf(record),
            Annotations = window.Annotations[record.Offset],
        };

    /// <summary>Builds this delivery's entry in a <c>QueueReport</c>. The entry takes ownership of the message's memory lease.</summary>
    public QueueReport.DeliveredMessage Complete(AmqpMessage message, BodyPool pool)
    {
        var entry = new QueueReport.DeliveredMessage
        {
            Consumer = Consumer?.Id ?? 0,
            Offset = Record.Offset,
            IsRedelivered = IsRedelivered,
            FailureCount = FailureCount,
            GroupHash = (int)Record.Facts.GroupHash,
            Content = Annotated(message, pool).Bytes,
        };
        if (Bookmark is not null)
            entry.Bookmark = Bookmark;
        return entry;
    }

    /// <summary>
    /// Returns the message with its delivery count and consumer annotations added. The result replaces the original message and its lease.
    /// </summary>
    private AmqpMessage Annotated(AmqpMessage message, BodyPool pool)
    {
        if (ShownCount <= 0 && Annotations.IsEmpty)
            return message;
        var properties = message.Properties.Annotate(Annotations);
        if (ShownCount > 0 && properties.WithAnnotations([Field.Of("x-delivery-count", ShownCount)]) is { AreDeliverable: true } counted)
            properties = counted;
        var copy = message.WithoutBody().With(properties).WithBody(message.Body.Span, pool);
        message.Release();
        return copy;
    }
}
