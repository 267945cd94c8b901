using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Admin.Amqp;

/// <summary>Converts the stored route and properties of an AMQP message to JSON, for display.</summary>
public static class MessageHead
{
    public const string Header = AmqpMessage.HeadHeader;

    /// <summary>The maximum nesting depth of the JSON. Deeper tables appear as bytes, because readers of JSON limit its depth.</summary>
    private const int DepthMax = 16;

    private static readonly JsonSerializerOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Returns the route and the properties by their AMQP names; null if the record header is missing or malformed.</summary>
    public static JsonObject? Find(IEnumerable<KeyValuePair<string, byte[]?>> headers)
    {
        if (
            headers.FirstOrDefault(header => header.Key == Header).Value is not { } head
            || AmqpMessage.TryJoin(head, []) is not { } message
        )
            return null;
        Field[] route = [Field.Of("exchange", message.Exchange), Field.Of("routing_key", TextOf(message.RoutingKey))];
        var current = PropertiesOf(headers);
        var properties = current.IsAmqp10 ? FieldsOf(current.ToSections()) : current.ToBasic().ToFields();
        return ObjectOf(route.Concat(properties), DepthMax);
    }

    /// <summary>
    /// Returns the AMQP properties of a record. For a record from a Kafka producer, they contain the record headers as text.
    /// </summary>
    internal static MessageProperties PropertiesOf(IEnumerable<KeyValuePair<string, byte[]?>> headers)
    {
        List<Field> fields =
        [
            .. from header in headers
            let name = Encoding.UTF8.GetBytes(header.Key)
            where name.Length <= byte.MaxValue && header.Value is not null
            select new Field(name, 'S', header.Value),
        ];
        if (AmqpMessage.TryJoin(headers.FirstOrDefault(header => header.Key == Header).Value, []) is not { } message)
            return new(BasicProperties.Persistent.WithHeaders(FieldTable.Of(Enumerable.Reverse(fields))).Bytes);
        return headers.Any(header => header.Key == RecordOverrides.DueHeader)
            ? message.Properties
            : RecordOverrides.WithHeaders(message.Properties, fields);
    }

    /// <summary>Returns an AMQP 1.0 body of typed values as JSON, with an array for several sections. Null for any other record.</summary>
    internal static (byte[]? Json, string? Fault)? DecodeBody(byte[]? head, byte[]? body)
    {
        const int DecodedBytesMax = 256 << 10;
        if (
            head is null
            || body is not [0, ..]
            || AmqpMessage.TryJoin(head, [])?.Properties is not { IsAmqp10: true } properties
            || !properties.ToSections().HasEncodedBody
        )
            return null;
        if (body.Length > DecodedBytesMax)
            return (null, "The body is too large to decode.");
        try
        {
            var sections = new ValueReader(body).Remaining().ToList();
            sections.ForEach(section => section.Check());
            var value = sections is [var only] ? only.ToField() : Field.Of("", sections.Select(section => section.ToField()));
            return (Encoding.UTF8.GetBytes(ValueOf(value, DepthMax)?.ToJsonString(Readable) ?? "null"), null);
        }
        catch (AmqpException e)
        {
            return (null, $"The body cannot be decoded: {e.Message}.");
        }
    }

    /// <summary>
    /// Returns whether the cluster dead-lettered a message, and so wrote its x-death header. No AMQP publisher can set this.
    /// </summary>
    internal static bool IsDeadLetter(byte[]? head) => AmqpMessage.TryJoin(head, []) is { IsDeadLetter: true };

    private static IEnumerable<Field> FieldsOf(MessageSections message) =>
        [
            .. FieldsOf<HeaderField>(message.Header),
            .. FieldsOf<PropertyField>(message.Properties),
            Field.Of("headers", FieldTable.Of([.. message.ApplicationProperties.ToFields(), .. message.Annotations.ToFields()])),
        ];

    private static IEnumerable<Field> FieldsOf<TName>(TypedValue section)
        where TName : struct, Enum =>
        Enum.GetNames<TName>()
            .Select(name => Encoding.ASCII.GetBytes(JsonNamingPolicy.SnakeCaseLower.ConvertName(name)))
            .Zip(section.Items.Remaining(), (name, value) => value.ToField() with { NameUtf8 = name })
            .Where(field => !field.IsVoid);

    private static string TextOf(ReadOnlySpan<byte> bytes) =>
        Utf8.IsValid(bytes) ? Encoding.UTF8.GetString(bytes) : $"base64:{Convert.ToBase64String(bytes)}";

    private static JsonNode NumberOf(double value) =>
        double.IsFinite(value) ? (JsonNode)value : (JsonNode)value.ToString(CultureInfo.InvariantCulture);

    /// <summary>Converts a timestamp in seconds to JSON. Values that clients sent in milliseconds remain numbers.</summary>
    private static JsonNode TimeOf(long seconds) =>
        seconds >= 0 && seconds <= DateTimeOffset.MaxValue.ToUnixTimeSeconds()
            ? (JsonNode)$"{DateTimeOffset.FromUnixTimeSeconds(seconds):s}Z"
            : (JsonNode)seconds;

    private static JsonObject ObjectOf(IEnumerable<Field> fields, int depthLeft)
    {
        var json = new JsonObject();
        foreach (var field in fields)
            json[TextOf(field.NameUtf8.Span)] = ValueOf(field, depthLeft);
        return json;
    }

    private static JsonNode? ValueOf(Field field, int depthLeft) =>
        field switch
        {
            { IsVoid: true } => null,
            { Flag: { } flag } => (JsonNode)flag,
            { Integer: { } number } => (JsonNode)number,
            { Real: { } real } => NumberOf(real),
            { Timestamp: { } seconds } => TimeOf((long)seconds),
            { Table: { } table } when depthLeft > 0 => ObjectOf(table.Fields, depthLeft - 1),
            { Items: { } items } when depthLeft > 0 => new JsonArray([.. items.Select(item => ValueOf(item, depthLeft - 1))]),
            _ => (JsonNode)TextOf(field.Value.Span),
        };
}
