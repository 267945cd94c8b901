using System.Globalization;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp10.Wire;

/// <summary>Encodes the sections around a delivered body. Only the header and the annotations differ from what was published.</summary>
internal static class DeliveryEncoder
{
    private const string ExchangeKey = "x-exchange";
    private const string RoutingKey = "x-routing-key";
    private const string DeathsKey = "x-opt-deaths";

    /// <summary>Writes the sections that precede the message body, and returns the bytes to send after the body.</summary>
    public static ReadOnlyMemory<byte> WritePrefix(ValueWriter writer, AmqpMessage message, DeliveryHistory history)
    {
        var sections = message.Properties.ToSections(message.Body);
        writer
            .List(Descriptor.Header)
            .Flag(sections.IsDurable)
            .Number(FormatCode.Unsigned8, sections.Priority)
            .Number(FormatCode.Unsigned32, sections.TtlMs)
            .Flag(!history.IsRedelivered)
            .Number((uint)history.FailureCount)
            .End();
        WriteAnnotations(writer, message, sections.Annotations);
        for (var stored = sections.All; !stored.IsAtEnd; )
        {
            var section = stored.Next();
            if (section.Descriptor is Descriptor.Properties or Descriptor.ApplicationProperties)
                writer.Value(section);
            else if (section.Descriptor is Descriptor.Data or Descriptor.AmqpValue)
                writer.Raw(section.Constructor[..^1]).Size(section.Code, message.Body.Length);
            else if (section.Descriptor == Descriptor.Footer)
                return section.Encoded;
        }

        return default;
    }

    private static void WriteAnnotations(ValueWriter writer, AmqpMessage message, TypedValue stored)
    {
        writer.Describe(Descriptor.MessageAnnotations).Map();
        writer.Symbol("x-exchange"u8).Text(message.Route.Slice(1, message.Route[0])).Symbol("x-routing-key"u8).Text(message.RoutingKey);
        for (var items = stored.Items; !items.IsAtEnd; )
        {
            var (key, value) = (items.Next(), items.Next());
            if (message.IsDeadLetter && key.Is(MessageProperties.DeathsAnnotation))
                WriteDeaths(writer.Symbol(DeathsKey), value);
            else if (!key.Is(ExchangeKey) && !key.Is(RoutingKey) && !(message.IsDeadLetter && key.Is(DeathsKey)))
                writer.Value(key).Value(value);
        }

        writer.End();
    }

    /// <summary>Writes the history of a dead letter in RabbitMQ's AMQP 1.0 format.</summary>
    private static void WriteDeaths(ValueWriter writer, TypedValue deaths) => writer.Maps(deaths.Items.Remaining(), death =>
        {
            writer.Symbol("queue").Value(death["queue"]).Symbol("reason").Symbol(death["reason"].Text);
            writer.Symbol("count").Number(FormatCode.Unsigned64, death["count"].Number);
            writer.Symbol("first-time").Value(death["time"]).Symbol("last-time").Value(death["time"]);
            writer.Symbol("exchange").Value(death["exchange"]);
            writer.Symbol("routing-keys").Texts(FormatCode.String32, death["routing-keys"].Items.Remaining().Select(key => key.Text ?? ""));
            if (uint.TryParse(death["original-expiration"].Text, CultureInfo.InvariantCulture, out var ttlMs))
                writer.Symbol("ttl").Number(ttlMs);
        });
}
