using System.Text;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;
using LogCluster.Rules;

namespace LogCluster.Amqp10.Wire;

/// <summary>Parses and formats addresses: RabbitMQ's paths, the forms of ActiveMQ and Artemis, and bare names.</summary>
internal static class Addresses
{
    public const string Management = "/management";
    public const string RoutingTypeAnnotation = "x-opt-routing-type";

    /// <summary>Parses a link or message address. Throws <see cref="AmqpException"/> for an invalid or unsupported form.</summary>
    /// <param name="kind">The meaning of a bare name, according to the client's capability or annotation.</param>
    public static LinkAddress Parse(string address, AddressKind kind)
    {
        if (AddressSyntax.IsPath(address))
            return ParsePath(address);
        var name = DestinationOptions.Split(address).Name;
        return name.Split("://", 2) switch
        {
            [_] => ParseName(name, kind),
            ["queue", var queue] => ParseName(queue, AddressKind.AutoCreatedQueue),
            ["topic", var topic] => ParseName(topic, AddressKind.Topic),
            _ => throw Unsupported("prefixes other than queue:// and topic://", address),
        };
    }

    /// <summary>Returns the kind of destination that the annotations of JMS or Artemis select for a message.</summary>
    public static AddressKind KindOf(TypedValue annotations)
    {
        const int Multicast = 0;
        const int Anycast = 1;
        const int JmsTopic = 1;
        const int JmsTemporaryTopic = 3;
        return (annotations[RoutingTypeAnnotation].Number, annotations["x-opt-jms-dest"].Number) switch
        {
            (Multicast, _) or (null, JmsTopic or JmsTemporaryTopic) => AddressKind.Topic,
            (Anycast, _) or (null, not null) => AddressKind.AutoCreatedQueue,
            (null, _) => AddressKind.Unspecified,
            _ => throw Errors.InvalidField($"{RoutingTypeAnnotation} must be 0 (multicast) or 1 (anycast)"),
        };
    }

    public static string OfQueue(string name) => $"/queues/{Uri.EscapeDataString(name)}";

    /// <summary>Decodes a percent-encoded name or routing key.</summary>
    public static string Decode(string segment) => Checked(Uri.UnescapeDataString(segment));

    /// <summary>Returns a name or routing key, or throws if it is too long.</summary>
    public static string Checked(string name) =>
        Encoding.UTF8.GetByteCount(name) <= byte.MaxValue
            ? name
            : throw Errors.InvalidField($"'{Excerpt.Of(name)}' is longer than 255 bytes");

    private static LinkAddress ParsePath(string address) =>
        address.Split('/', 5)[1..] switch
        {
            ["queues", { Length: > 0 } queue] => new(AddressKind.Queue, Decode(queue)),
            ["exchanges", { Length: > 0 } exchange] => new(AddressKind.Exchange, Decode(exchange)),
            ["exchanges", { Length: > 0 } exchange, var key] => new(AddressKind.Exchange, Decode(exchange), Decode(key)),
            ["amq", "queue", { Length: > 0 } queue] => new(AddressKind.Queue, DecodeSlashes(queue)),
            ["queue", { Length: > 0 } queue] => new(AddressKind.AutoCreatedQueue, DecodeSlashes(queue)),
            ["queue"] or ["exchange", "" or "amq.default"] => new(AddressKind.Exchange, "") { RoutesBySubject = true },
            ["exchange", "" or "amq.default", var queue] => new(AddressKind.Queue, DecodeSlashes(queue)),
            ["exchange", var exchange] => new(AddressKind.Exchange, DecodeSlashes(exchange)) { RoutesBySubject = true },
            ["exchange", var exchange, var key] => new(AddressKind.Exchange, DecodeSlashes(exchange), DecodeSlashes(key))
            {
                BindingKey = DecodeSlashes(key),
            },
            ["topic", { Length: > 0 } topic] => new(AddressKind.Topic, DecodeSlashes(topic)),
            _ => throw Errors.InvalidField(
                $"the address '{Excerpt.Of(address)}' must be /queues/QUEUE or /exchanges/EXCHANGE/KEY, with percent-encoded names"
            ),
        };

    /// <summary>Decodes a segment of a version 1 address, in which only slashes are escaped.</summary>
    private static string DecodeSlashes(string segment) => Checked(segment.Replace("%2F", "/", StringComparison.Ordinal));

    private static LinkAddress ParseName(string name, AddressKind kind)
    {
        LinkAddress address = name.Split("::", 2) switch
        {
            ["", ..] or [_, ""] => throw Errors.InvalidField("the address has an empty queue or topic name"),
            [var topic, var queue] when topic == queue && kind != AddressKind.Topic => new(AddressKind.AutoCreatedQueue, queue),
            [var topic, var queue] => BoundQueue(queue, topic),
            _ when kind != AddressKind.Topic && AddressSyntax.VirtualTopicOf(name) is { } topic => BoundQueue(name, topic),
            _ when kind != AddressKind.AutoCreatedQueue && AddressSyntax.HasWildcard(name) => new(AddressKind.Topic, PatternOf(name)),
            _ when kind == AddressKind.Unspecified && name.StartsWith("VirtualTopic.", StringComparison.Ordinal) => new(
                AddressKind.Topic,
                name
            ),
            _ => new(kind, name),
        };
        return AddressSyntax.FindUnsupported(Checked(address.Name), isQueue: address.Kind != AddressKind.Topic) is { } feature
            ? throw Unsupported(feature, name)
            : address;
    }

    private static LinkAddress BoundQueue(string queue, string topic) =>
        new(AddressKind.AutoCreatedQueue, queue) { BindingKey = Checked(PatternOf(topic)) };

    private static string PatternOf(string topic) => string.Join('.', topic.Split('.').Select(word => word == ">" ? "#" : word));

    private static AmqpException Unsupported(string feature, string address) =>
        Errors.Unsupported($"{feature}, as in '{Excerpt.Of(address)}'; address a queue of that name as /queues/NAME, percent-encoded");
}
