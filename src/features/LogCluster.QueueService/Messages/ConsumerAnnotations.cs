using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules;

namespace LogCluster.QueueService.Messages;

/// <summary>
/// Handles the annotations that a consumer adds with the AMQP 1.0 outcome <c>modified</c> (section 3.4.5). The log is immutable, so they
/// are stored as an encoded map in the queue's <see cref="RecordAnnotations"/>, and merged into each redelivery and dead letter.
/// </summary>
internal static class ConsumerAnnotations
{
    /// <summary>The maximum size in bytes of one message's consumer annotations.</summary>
    public const int BytesMax = 32 << 10;

    /// <summary>Encodes a map without the keys through which a consumer could redirect a message or forge its history.</summary>
    public static byte[] Encode(TypedValue map) => map is { IsMap: true, Items.IsAtEnd: false } ? EncodeAllowed(map) : [];

    /// <summary>Merges two encoded maps. If the result is too large, only the added annotations remain.</summary>
    public static ReadOnlyMemory<byte> Merge(ReadOnlyMemory<byte> existing, ReadOnlyMemory<byte> added) =>
        ValueWriter.Encode(writer => MessageSections.Merge(writer, TypedValue.Read(existing), TypedValue.Read(added)))
            is { Length: <= BytesMax } merged
            ? merged
            : added.ToArray();

    /// <summary>Adds encoded annotations, unless the properties would become too large to deliver.</summary>
    public static MessageProperties Annotate(this MessageProperties properties, ReadOnlyMemory<byte> annotations) =>
        !annotations.IsEmpty && properties.WithAnnotations(TypedValue.Read(annotations)) is { AreDeliverable: true } annotated
            ? annotated
            : properties;

    private static byte[] EncodeAllowed(TypedValue map) =>
        ValueWriter.Encode(writer =>
        {
            writer.Map();
            foreach (var (key, value) in map.Entries.Where(entry => entry.Key.Text is { } name && !IsReserved(name)))
                writer.Symbol(key.Text).Value(value);
            writer.End();
        });

    private static bool IsReserved(string name) =>
        name is MessageProperties.DeathsAnnotation or "x-cc" or "x-delay"
        || name.StartsWith("x-first-death-", StringComparison.Ordinal)
        || QueueHeaders.IsSetByCluster(name);
}
