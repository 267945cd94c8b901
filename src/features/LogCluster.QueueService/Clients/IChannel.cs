using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// The protocol callbacks through which <see cref="ChannelPublisher"/> and <see cref="ChannelConsumers"/> send results to the client. All
/// calls come on the strand of the session, unless a member says otherwise. Messages are borrowed until the call returns.
/// </summary>
internal interface IChannel
{
    /// <summary>
    /// Runs an action on the session's strand. If the action throws <see cref="AmqpException"/>, the channel closes. Thread-safe.
    /// </summary>
    void Post(Action action);
}

/// <summary>
/// The protocol callbacks through which <see cref="ChannelConsumers"/> delivers messages and cancellations to the client.
/// </summary>
internal interface IConsumerChannel : IChannel
{
    /// <summary>Whether the channel is about to close with an error.</summary>
    bool HasFailed { get; }

    /// <summary>Whether the client's output buffer is full, so the service holds back messages that have no credit.</summary>
    bool IsOutputFull { get; }

    /// <summary>Whether deliveries should pause, even though the consumers have free prefetch capacity.</summary>
    bool IsBusy => false;

    /// <summary>Schedules a flush of the publisher and the consumers at the end of this turn.</summary>
    void Touch();

    /// <summary>Delivers a message to a consumer.</summary>
    /// <param name="tag">The delivery tag, which the client uses to settle the message.</param>
    void Deliver(string consumerTag, ulong tag, DeliveryHistory history, AmqpMessage message);

    /// <summary>Sends the result of <see cref="ChannelConsumers.TryGetAsync"/>.</summary>
    /// <param name="readyCount">The number of ready messages that remain in the queue.</param>
    void DeliverOne(ulong tag, bool isRedelivered, AmqpMessage message, long readyCount);

    /// <summary>Notifies the client that the server cancelled a consumer, for example because its queue was deleted.</summary>
    void Cancel(string consumerTag);
}

/// <summary>
/// The protocol callbacks through which <see cref="ChannelPublisher"/> sends confirms and returned messages to the client.
/// </summary>
internal interface IPublisherChannel : IChannel
{
    /// <summary>Acks or nacks consecutive publishes, up to and including the given sequence number.</summary>
    void Confirm(ulong lastNumber, int count, bool isTaken);

    /// <summary>Returns an unroutable mandatory message to the client.</summary>
    void Return(AmqpMessage message);
}

/// <summary>A message's previous delivery attempts.</summary>
/// <param name="IsRedelivered">Whether a client may have received it before.</param>
/// <param name="FailureCount">The number of failed deliveries. A queue without a delivery limit counts at most one.</param>
public readonly record struct DeliveryHistory(bool IsRedelivered, int FailureCount);
