using System.Buffers.Binary;
using System.Globalization;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Implements the exchange type <c>x-delayed-message</c>, as RabbitMQ's plugin defined it. Such an exchange has a delay queue, which no
/// client sees. That queue is filled through one of our exchange topics, and its leader forwards each message by the bindings that exist
/// when it is due.
/// <code>
/// publish with x-delay --> NAME-delayed, an exchange topic --when due--> NAME-due, the delay queue --bindings--> queues
/// </code>
/// </summary>
internal static class DelayedExchanges
{
    public const string Type = "x-delayed-message";

    /// <summary>The argument that names the underlying routing type.</summary>
    public const string TypeArgument = "x-delayed-type";

    /// <summary>
    /// The maximum time by which a message leaves the exchange topic early. The remaining wait happens in the delay queue, which hides two
    /// commit latencies.
    /// </summary>
    public const int LeadMsMax = 20;

    private const string Header = "x-delay";

    /// <summary>The declaration of every delay queue.</summary>
    public static QueueDeclaration Declaration { get; } = new(MessageFormat.Delayed) { RoutesDeadLetters = true, ForwardsAll = true };

    /// <summary>
    /// Returns a message's remaining wait in the delay queue. A wait above the maximum lead implies clock skew, and counts as 0.
    /// </summary>
    public static long RestMsOf(long dueMs, long wallClockMs) =>
        dueMs > wallClockMs && dueMs - wallClockMs <= LeadMsMax ? dueMs - wallClockMs : 0;

    /// <summary>Returns the name of an exchange's delay queue. Clients cannot declare it, because its prefix is reserved.</summary>
    public static string QueueNameOf(string exchange) => $"amq.delayed.{exchange}";

    /// <summary>
    /// Returns the delay in the x-delay header, or 0 to route immediately. Clients send the header as any kind of number, or as text.
    /// </summary>
    public static long DelayMsOf(MessageProperties properties)
    {
        double delayMs = properties.FindHeader(Header) switch
        {
            { Integer: { } whole } => whole,
            { Type: 'd' } field => BinaryPrimitives.ReadDoubleBigEndian(field.Value.Span),
            { Type: 'f' } field => BinaryPrimitives.ReadSingleBigEndian(field.Value.Span),
            { Text: { } text } when double.TryParse(text, CultureInfo.InvariantCulture, out var parsed) => parsed,
            _ => 0,
        };
        return delayMs > 0 ? (long)Math.Min(delayMs, QueueArguments.DurationMsMax) : 0;
    }

    /// <summary>
    /// Returns how early a message leaves the exchange topic. Short delays get little or no lead, so that they keep their order.
    /// </summary>
    public static long LeadMsOf(long delayMs) => Math.Min(LeadMsMax, delayMs / 10);

    /// <summary>Marks a message as due by negating its x-delay header, so that no exchange delays it again.</summary>
    public static AmqpMessage AsDue(AmqpMessage message) =>
        message.With(
            DelayInstructions
                .WithoutAction(message.Properties)
                .WithAnnotations([Field.Of(Header, -DelayMsOf(message.Properties))], mustFit: true)
        );
}
