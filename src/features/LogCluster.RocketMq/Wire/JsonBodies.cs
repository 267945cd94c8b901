using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// Reads and writes the JSON bodies of requests and responses. It is as lenient as RocketMQ 4: member names match in any case, numbers may
/// be quoted, and a missing member has its zero value. Invalid input throws <see cref="RemotingException"/>.
/// </summary>
internal static class JsonBodies
{
    private const int BodyBytesMax = 1 << 20;

    /// <summary>Parses the body of a request. The result of <paramref name="read"/> must not refer to the document.</summary>
    public static T ReadJson<T>(this Command request, Func<JsonElement, T> read)
    {
        if (request.Body.Length > BodyBytesMax)
            throw RemotingException.Invalid($"The request body exceeds {BodyBytesMax} bytes.");
        try
        {
            using var document = JsonDocument.Parse(request.Body);
            return read(document.RootElement);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or FormatException or OverflowException)
        {
            throw RemotingException.Invalid("The request body is not the expected JSON object.");
        }
    }

    /// <summary>Returns a member of an object; null if it is missing or null.</summary>
    public static JsonElement? Member(this JsonElement json, string name)
    {
        if (!json.TryGetProperty(name, out var value))
            value = json.EnumerateObject().FirstOrDefault(member => member.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Value;
        return value.ValueKind is JsonValueKind.Undefined or JsonValueKind.Null ? null : value;
    }

    /// <summary>Returns a member as text, also if it is a number or a boolean; empty if it is missing.</summary>
    public static string Text(this JsonElement json, string name) =>
        json.Member(name) is not { } value ? ""
        : value.ValueKind == JsonValueKind.String ? value.GetString()!
        : value.GetRawText();

    /// <summary>Returns an integer member; 0 if it is missing.</summary>
    public static int Int(this JsonElement json, string name) =>
        json.Text(name) is [_, ..] digits ? int.Parse(digits, CultureInfo.InvariantCulture) : 0;

    /// <summary>Returns the elements of an array member; none if it is missing.</summary>
    public static IEnumerable<JsonElement> Items(this JsonElement json, string name) =>
        json.Member(name)?.EnumerateArray() ?? Enumerable.Empty<JsonElement>();

    public static JsonArray ToJson(this IEnumerable<JsonNode> items) => new(items.ToArray());

    public static JsonArray ToJson(this IEnumerable<string> items) => items.Select(item => (JsonNode)item).ToJson();

    /// <summary>Builds an object with one member per item. The names must be distinct.</summary>
    public static JsonObject ToJson<T>(this IEnumerable<T> items, Func<T, string> nameOf, Func<T, JsonNode?> valueOf) =>
        new(items.Select(item => KeyValuePair.Create(nameOf(item), valueOf(item))));

    public static JsonObject QueueOf(string topic, int partition) =>
        new()
        {
            ["brokerName"] = Names.Broker,
            ["queueId"] = partition,
            ["topic"] = Names.WireTopic(topic),
        };

    public static Command Respond(JsonObject body) => RespondWithText(body.ToJsonString());

    public static Command RespondWithText(string body) => new(ResponseCode.Success) { Body = Encoding.UTF8.GetBytes(body) };

    /// <summary>Builds a response with one entry per queue. Java tools expect objects as keys, which is not valid JSON.</summary>
    public static Command RespondWithOffsetTable(IEnumerable<(string Topic, int Partition, JsonNode Value)> rows)
    {
        var entries = rows.Select(row => $"{QueueOf(row.Topic, row.Partition).ToJsonString()}:{row.Value.ToJsonString()}");
        return RespondWithText($"{{\"offsetTable\":{{{string.Join(',', entries)}}}}}");
    }
}
