using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp.Management;

/// <summary>
/// Reads a JSON object from a request body. Accepts booleans and numbers as strings too, because some tools send them that way. Invalid
/// values throw <see cref="AmqpException"/>.
/// </summary>
internal readonly struct JsonInput(JsonElement element)
{
    /// <summary>
    /// The maximum number of JSON tokens in a body. Each token costs at least twelve bytes. The largest real definitions have fewer tokens.
    /// </summary>
    private const int TokensMax = 3_000_000;

    /// <summary>The maximum JSON size of arguments or headers. An AMQP frame carries 128 KB, and escapes make JSON larger.</summary>
    private const int TableBytesMax = 512 << 10;

    /// <summary>Parses a body without copying it; null if it is empty. Disposing returns the document's index to the array pool.</summary>
    public static JsonDocument? Parse(ReadOnlyMemory<byte> body)
    {
        try
        {
            var tokenCount = 0;
            for (var reader = new Utf8JsonReader(body.Span); !body.IsEmpty && reader.Read(); )
            {
                if (++tokenCount > TokensMax)
                    throw AmqpException.Precondition($"the body may have at most {TokensMax} names, values and brackets");
                // The parser checks the text of a string only when that is read.
                _ = reader.TokenType is JsonTokenType.String or JsonTokenType.PropertyName ? reader.GetString() : null;
            }

            return body.IsEmpty ? null : JsonDocument.Parse(body);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw AmqpException.Precondition("not_json");
        }
    }

    public static JsonInput Of(JsonDocument? body) => body is null ? default : ObjectOf(body.RootElement, "the body");

    /// <summary>Returns the text if it fits an AMQP short string (255 bytes), and throws otherwise.</summary>
    public static string Short(string text) =>
        Encoding.UTF8.GetByteCount(text) <= byte.MaxValue ? text : throw Wrong(Excerpt.Of(text), "at most 255 bytes long");

    public IEnumerable<string> Keys => element.ValueKind == JsonValueKind.Object ? element.EnumerateObject().Select(one => one.Name) : [];

    public JsonElement? Find(string name) =>
        element.ValueKind == JsonValueKind.Object && element.TryGetProperty(name, out var value) && value.ValueKind != JsonValueKind.Null
            ? value
            : null;

    /// <summary>Reads a string property.</summary>
    /// <param name="fallback">The default value, or null if the property is required.</param>
    public string Text(string name, string? fallback = null) =>
        Find(name) switch
        {
            { ValueKind: not (JsonValueKind.Object or JsonValueKind.Array) } value => value.ToString(),
            null when fallback is not null => fallback,
            _ => throw Wrong(name, "a string"),
        };

    public string Name(string name, string? fallback = null) => Short(Text(name, fallback));

    public bool Flag(string name) => bool.TryParse(Text(name, "false"), out var flag) ? flag : throw Wrong(name, "true or false");

    public T Number<T>(string name, T? fallback = null)
        where T : struct, IParsable<T> =>
        T.TryParse(Text(name, $"{fallback}"), CultureInfo.InvariantCulture, out var number)
            ? number
            : throw Wrong(name, "an integer within its range");

    public JsonInput Inner(string name) => Find(name) is { } value ? ObjectOf(value, name) : default;

    public FieldTable Table(string name) =>
        Find(name) is { } table && JsonMarshal.GetRawUtf8Value(table).Length > TableBytesMax
            ? throw Wrong(name, $"at most {TableBytesMax} bytes long")
            : Inner(name).ToTable();

    /// <summary>Converts this object to an exchange declaration request.</summary>
    public ExchangeRequest AsExchange(string name) =>
        new(name, Name("type", "direct"), Flag("durable"), Flag("auto_delete"), Flag("internal"), Table("arguments"));

    /// <summary>Converts this object to a queue declaration request.</summary>
    public QueueRequest AsQueue(string name) => new(name, Flag("durable"), Exclusive: false, Flag("auto_delete"), Table("arguments"));

    public List<JsonInput> Items(string name) =>
        Find(name) switch
        {
            null => [],
            { ValueKind: JsonValueKind.Array } list => [.. list.EnumerateArray().Select(item => ObjectOf(item, name))],
            _ => throw Wrong(name, "a list"),
        };

    public List<string> Names(string name) =>
        Find(name) is { ValueKind: JsonValueKind.Array } list
            ? [.. list.EnumerateArray().Select(item => Short($"{item}"))]
            : throw Wrong(name, "a list");

    /// <summary>Reads tags from a JSON array or a comma-separated string.</summary>
    public List<string> Words(string name) =>
        [
            .. (Find(name) is { ValueKind: JsonValueKind.Array } ? string.Join(',', Names(name)) : Text(name, ""))
                .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                .Select(Short)
                .Distinct(StringComparer.Ordinal),
        ];

    private FieldTable ToTable() => element.ValueKind == JsonValueKind.Object ? FieldJson.Read(element) : default;

    /// <summary>Wraps a JSON object. Also accepts an empty array, which RabbitMQ writes for some empty objects.</summary>
    private static JsonInput ObjectOf(JsonElement value, string name) =>
        value.ValueKind == JsonValueKind.Object || (value.ValueKind == JsonValueKind.Array && value.GetArrayLength() == 0)
            ? new(value)
            : throw Wrong(name, "an object");

    private static AmqpException Wrong(string name, string kind) => AmqpException.Precondition($"{name} must be {kind}");
}
