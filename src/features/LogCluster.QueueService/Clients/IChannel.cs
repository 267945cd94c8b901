using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// The protocol callbacks through which <see cref="ChannelPublisher"/> and <see cref="ChannelConsumers"/> send results to the client. All
/// calls come on the strand of the session, unless a member says otherwise. Messages are borrowed until the call returns.
/// </summary>
internal interface IChannel
{
    /// <summary>Whether the channel is about to close with an error.</summary>
    bool HasFailed { get; }

    /// <summary>Whether the client's output buffer is full, so the service holds back messages that have no credit.</summary>
    bool IsOutputFull { get; }

    /// <summary>Schedules a flush of the publisher and the consumers at the end of this turn.</summary>
    void Touch();

    /// <summary>Runs an action on the strand. Its <see cref="AmqpException"/> closes the channel. Thread-safe.</summary>
    void Post(Action action);

    /// <param name="tag">Names the delivery in its settlement.</param>
    void Deliver(string consumerTag, ulong tag, bool isRedelivered, AmqpMessage message);

    /// <summary>Sends the result of <see cref="ChannelConsumers.TryGetAsync"/>.</summary>
    /// <param name="readyCount">The number of ready messages that remain in the queue.</param>
    void DeliverOne(ulong tag, bool isRedelivered, AmqpMessage message, long readyCount);

    /// <summary>Notifies the client that the server cancelled a consumer, for example because its queue was deleted.</summary>
    void Cancel(string consumerTag);

    /// <summary>Acks or nacks consecutive publishes, up to and including the given sequence number.</summary>
    void Confirm(ulong lastNumber, int count, bool isTaken);

    /// <summary>Returns an unroutable mandatory message to the client.</summary>
    void Return(AmqpMessage message);
}
