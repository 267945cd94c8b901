using System.Buffers.Binary;
using System.Globalization;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The rules of the type <c>x-delayed-message</c>, as RabbitMQ's plug-in defined it. Such an exchange has a delay queue, which no client
/// sees. That queue is filled through one of our exchange topics, and its leader forwards each message by the bindings of that moment.
/// <code>
/// publish with x-delay --> NAME-delayed, an exchange topic --when due--> NAME-due, the delay queue --bindings--> queues
/// </code>
/// </summary>
internal static class DelayedExchanges
{
    public const string Type = "x-delayed-message";

    /// <summary>Names the type by which it routes.</summary>
    public const string TypeArgument = "x-delayed-type";

    /// <summary>
    /// A message leaves the exchange topic up to so much too early, and waits the rest in the delay queue. That hides the two commits on
    /// its way there.
    /// </summary>
    public const int LeadMsMax = 20;

    private const string Header = "x-delay";

    /// <summary>That of a delay queue.</summary>
    public static QueueDeclaration Declaration { get; } = new(MessageFormat.Delayed) { RoutesDeadLetters = true, ForwardsAll = true };

    /// <summary>
    /// How long a message must still wait in the delay queue. A longer time comes from a wrong clock, and does not count.
    /// </summary>
    public static long RestMsOf(long dueMs, long wallClockMs) =>
        dueMs > wallClockMs && dueMs - wallClockMs <= LeadMsMax ? dueMs - wallClockMs : 0;

    /// <summary>No client can declare it, since its prefix is reserved.</summary>
    public static string QueueNameOf(string exchange) => $"amq.delayed.{exchange}";

    /// <summary>0 for a message that is routed at once. Clients send the header as any kind of number, or as text.</summary>
    public static long DelayMsOf(MessageProperties properties)
    {
        double delayMs = properties.Headers.Find(Header) switch
        {
            { Integer: { } whole } => whole,
            { Type: 'd' } field => BinaryPrimitives.ReadDoubleBigEndian(field.Value.Span),
            { Type: 'f' } field => BinaryPrimitives.ReadSingleBigEndian(field.Value.Span),
            { Text: { } text } when double.TryParse(text, CultureInfo.InvariantCulture, out var parsed) => parsed,
            _ => 0,
        };
        return delayMs > 0 ? (long)Math.Min(delayMs, QueueArguments.DurationMsMax) : 0;
    }

    /// <summary>Short delays have little or none, so that they keep their order.</summary>
    public static long LeadMsOf(long delayMs) => Math.Min(LeadMsMax, delayMs / 10);

    /// <summary>The delay of a due message is negative, so no exchange delays it again.</summary>
    public static AmqpMessage AsDue(AmqpMessage message) =>
        message.With(message.Properties.WithHeader(Field.Of(Header, -DelayMsOf(message.Properties))));
}
