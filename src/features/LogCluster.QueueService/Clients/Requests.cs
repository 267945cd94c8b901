using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>A request to declare a queue. A missing queue is created; an existing queue must have the same properties.</summary>
/// <param name="Name">The queue name; empty for a server-generated name.</param>
public sealed record QueueRequest(string Name, bool Durable, bool Exclusive, bool AutoDelete, FieldTable Arguments)
{
    /// <summary>Whether to check only that the name exists, ignoring the other properties.</summary>
    public bool Passive { get; init; }

    /// <summary>Whether the queue is created for an AMQP 1.0 link. Such queues may use reserved names, and support priorities.</summary>
    internal bool IsForLink { get; init; }

    /// <summary>Whether a sender creates the queue for an address that may also mean a topic.</summary>
    internal bool IsTentative { get; init; }

    internal Subscription? Subscription { get; init; }

    /// <summary>The request for a temporary queue with a generated name.</summary>
    internal static QueueRequest Temporary { get; } =
        new("", Durable: false, Exclusive: true, AutoDelete: false, default) { IsForLink = true };

    internal static QueueRequest AutoCreating(string name) =>
        new(name, Durable: true, Exclusive: false, AutoDelete: false, AutoCreatedQueues.ArgumentsOf(name)) { IsForLink = true };

    internal static QueueRequest Parking(string name) => AutoCreating(name) with { Arguments = AutoCreatedQueues.ParkingArguments };
}

/// <summary>A request to declare an exchange. An existing exchange must have the same properties.</summary>
public sealed record ExchangeRequest(string Name, string Type, bool Durable, bool AutoDelete, bool Internal, FieldTable Arguments)
{
    /// <inheritdoc cref="QueueRequest.Passive"/>
    public bool Passive { get; init; }

    /// <summary>The request for the exchange of the <see cref="DeliveryDelays"/>. Only this instance may use the reserved name.</summary>
    internal static ExchangeRequest OfDeliveryDelays { get; } =
        new(
            DeliveryDelays.Exchange,
            DelayedExchanges.Type,
            Durable: true,
            AutoDelete: false,
            Internal: true,
            FieldTable.Of(Field.Of(DelayedExchanges.TypeArgument, "direct"))
        );
}

/// <summary>A request to bind a queue or exchange to an exchange, or with <see cref="Unbinds"/> to remove that binding.</summary>
public sealed record BindingRequest(string Source, string Target, bool IsToQueue, string Key, FieldTable Arguments)
{
    public bool Unbinds { get; init; }
}

/// <summary>A request to start a consumer.</summary>
/// <param name="NoAck">Whether messages are acknowledged automatically on delivery.</param>
internal sealed record ConsumeRequest(string Tag, bool NoAck, bool Exclusive, FieldTable Arguments)
{
    /// <summary>A valid JMS selector; empty for all messages.</summary>
    public string Selector { get; init; } = "";

    /// <summary>Whether the consumer gets copies of the ready messages, which stay in the queue.</summary>
    public bool Browses { get; init; }
}

/// <summary>A request to publish a message to an exchange.</summary>
/// <param name="Exchange">Empty for the default exchange, whose key is the name of a queue.</param>
/// <param name="Mandatory">Whether to return the message if it is unroutable.</param>
/// <param name="BodyBytes">The declared body size. An oversized body is omitted from <c>Message</c>.</param>
internal readonly record struct PublishRequest(string Exchange, string Key, bool Mandatory, AmqpMessage Message, ulong BodyBytes)
{
    /// <summary>A message with any instruction passes through the delay queue; see <see cref="DeliveryDelays"/>.</summary>
    public DeliveryInstructions Instructions { get; init; }
}
