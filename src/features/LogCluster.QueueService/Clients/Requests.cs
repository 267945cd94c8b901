using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Clients;

/// <summary>Asks for a queue. It is created unless it exists, and must otherwise have these properties.</summary>
/// <param name="Name">Empty has the service choose one.</param>
internal sealed record QueueRequest(string Name, bool Durable, bool Exclusive, bool AutoDelete, FieldTable Arguments)
{
    /// <summary>The queue must exist, and only its name counts.</summary>
    public bool Passive { get; init; }
}

/// <summary>The same for an exchange.</summary>
internal sealed record ExchangeRequest(string Name, string Type, bool Durable, bool AutoDelete, bool Internal, FieldTable Arguments)
{
    /// <inheritdoc cref="QueueRequest.Passive"/>
    public bool Passive { get; init; }
}

/// <summary>Asks for a binding from an exchange to a queue or another exchange, or with <see cref="Unbinds"/> for its end.</summary>
internal sealed record BindingRequest(string Source, string Target, bool IsToQueue, string Key, FieldTable Arguments)
{
    public bool Unbinds { get; init; }
}

/// <summary>Asks for a consumer.</summary>
/// <param name="NoAck">Its messages count as acknowledged when they are delivered.</param>
internal sealed record ConsumeRequest(string Tag, bool NoAck, bool Exclusive, FieldTable Arguments);

/// <summary>A message for an exchange.</summary>
/// <param name="Exchange">Empty for the default exchange, whose key is the name of a queue.</param>
/// <param name="Mandatory">The message comes back if it reaches no queue.</param>
/// <param name="BodyBytes">The size of its body, which the message lacks if that is too large.</param>
internal readonly record struct PublishRequest(string Exchange, string Key, bool Mandatory, AmqpMessage Message, ulong BodyBytes);
