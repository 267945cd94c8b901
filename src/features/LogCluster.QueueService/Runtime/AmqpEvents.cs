using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.QueueService.Runtime;

/// <summary>The AMQP log events.</summary>
public static partial class AmqpEvents
{
    [LoggerMessage(EventId = EventIds.AmqpListening, Level = LogLevel.Information, Message = "AMQP clients can connect to {Listeners}")]
    public static partial void LogAmqpListening(this ILogger logger, string listeners);

    [LoggerMessage(
        EventId = EventIds.AmqpClientFailed,
        Level = LogLevel.Warning,
        Message = "The AMQP client at {Remote} got an error: {Reason}"
    )]
    public static partial void LogAmqpClientFailed(this ILogger logger, PeerAddress remote, string reason);

    [LoggerMessage(
        EventId = EventIds.AmqpTopologyLoaded,
        Level = LogLevel.Information,
        Message = "Loaded {Count} AMQP exchanges, queues and bindings in {Duration}"
    )]
    public static partial void LogAmqpTopologyLoaded(this ILogger logger, int count, Duration duration);

    [LoggerMessage(
        EventId = EventIds.AmqpTopologyMoved,
        Level = LogLevel.Information,
        Message = "Another node now leads the AMQP topology (exchanges, queues and bindings)"
    )]
    public static partial void LogAmqpTopologyMoved(this ILogger logger);

    [LoggerMessage(
        EventId = EventIds.AmqpTopicMissing,
        Level = LogLevel.Warning,
        Message = "AMQP is unavailable, because __amqp_topology cannot be created yet: {Reason}"
    )]
    public static partial void LogAmqpTopicMissing(this ILogger logger, string reason);

    [LoggerMessage(
        EventId = EventIds.AmqpMessagesRefused,
        Level = LogLevel.Warning,
        Message = "The AMQP queue {Resource} rejected {Count} messages: {Reason}"
    )]
    public static partial void LogAmqpMessagesRefused(this ILogger logger, string resource, int count, string reason);

    [LoggerMessage(
        EventId = EventIds.QueueCleaningFailed,
        Level = LogLevel.Error,
        Message = "The acknowledged messages of {Partition} cannot be removed now: {Reason}"
    )]
    public static partial void LogQueueCleaningFailed(this ILogger logger, TopicPartition partition, string reason);

    [LoggerMessage(
        EventId = EventIds.AmqpForwardingWaits,
        Level = LogLevel.Warning,
        Message = "Dead letters or delayed messages are blocked in {Resource}: {Reason}"
    )]
    public static partial void LogAmqpForwardingWaits(this ILogger logger, string resource, string reason);

    [LoggerMessage(
        EventId = EventIds.AmqpPeerRunsKafka,
        Level = LogLevel.Warning,
        Message = "Broker {Broker} runs Kafka, so AMQP clients cannot use the queues that it leads. "
            + "If it leads __amqp_topology, they cannot use any queue"
    )]
    public static partial void LogAmqpPeerRunsKafka(this ILogger logger, NodeId broker);

    [LoggerMessage(
        EventId = EventIds.AmqpNodeIsolated,
        Level = LogLevel.Warning,
        Message = "Closing all AMQP connections and rejecting new ones: this node has had neither a controller nor a routing lease "
            + "for broker.session.timeout.ms. Check the network and the other nodes"
    )]
    public static partial void LogAmqpNodeIsolated(this ILogger logger);

    [LoggerMessage(
        EventId = EventIds.RabbitInstallationIncomplete,
        Level = LogLevel.Warning,
        Message = "Some RabbitMQ settings were not applied at startup: {Reason}"
    )]
    public static partial void LogRabbitInstallationIncomplete(this ILogger logger, string reason);
}
