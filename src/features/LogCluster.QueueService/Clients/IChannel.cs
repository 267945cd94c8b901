using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// A protocol's end of a <see cref="ChannelPublisher"/> and its <see cref="ChannelConsumers"/>: it passes their results on to the client.
/// All calls come on the strand of the session, unless a member says otherwise.
/// </summary>
internal interface IChannel
{
    /// <summary>It is about to close with an error.</summary>
    bool HasFailed { get; }

    /// <summary>The client's output buffer is full, so the service holds back messages that have no credit.</summary>
    bool IsOutputFull { get; }

    /// <summary>Has publisher and consumers flushed at the end of this turn.</summary>
    void Touch();

    /// <summary>Runs an action on the strand. Its <see cref="AmqpException"/> closes the channel. From any thread.</summary>
    void Post(Action action);

    /// <param name="tag">Names the delivery in its settlement.</param>
    void Deliver(string consumerTag, ulong tag, bool isRedelivered, AmqpMessage message);

    /// <summary>The result of <see cref="ChannelConsumers.TryGetAsync"/>.</summary>
    /// <param name="readyCount">The messages that wait behind it.</param>
    void DeliverOne(ulong tag, bool isRedelivered, AmqpMessage message, long readyCount);

    /// <summary>A consumer has ended against its will, as with the deletion of its queue.</summary>
    void Cancel(string consumerTag);

    /// <summary>Gives the outcome of so many publishes, up to the one with this number.</summary>
    void Confirm(ulong lastNumber, int count, bool isTaken);

    /// <summary>A mandatory message has reached no queue.</summary>
    void Return(AmqpMessage message);
}
