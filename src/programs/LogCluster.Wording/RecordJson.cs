using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Logs;
using LogCluster.Records;

namespace LogCluster.Wording;

/// <summary>Converts records to and from JSON objects.</summary>
public static class RecordJson
{
    private static readonly JsonEncodedText Topic = JsonEncodedText.Encode("topic");
    private static readonly JsonEncodedText Partition = JsonEncodedText.Encode("partition");
    private static readonly JsonEncodedText Offset = JsonEncodedText.Encode("offset");
    private static readonly JsonEncodedText LeaderEpoch = JsonEncodedText.Encode("leaderEpoch");
    private static readonly JsonEncodedText Timestamp = JsonEncodedText.Encode("timestamp");
    private static readonly JsonEncodedText TimestampType = JsonEncodedText.Encode("timestampType");
    private static readonly JsonEncodedText Key = JsonEncodedText.Encode("key");
    private static readonly JsonEncodedText Value = JsonEncodedText.Encode("value");
    private static readonly JsonEncodedText Headers = JsonEncodedText.Encode("headers");

    public static void Write(Utf8JsonWriter json, in BorrowedRecord record, BytesInJson bytes, Action<Utf8JsonWriter>? more = null)
    {
        json.WriteStartObject();
        json.WriteString(Topic, record.Partition.Topic);
        json.WriteNumber(Partition, record.Partition.Partition);
        json.WriteNumber(Offset, record.Offset);
        json.WriteNumber(LeaderEpoch, record.LeaderEpoch);
        json.WriteNumber(Timestamp, record.TimestampMs);
        json.WriteString(TimestampType, Enum.GetName(record.TimestampType));
        json.WritePropertyName(Key);
        WriteBytes(json, record.Key, bytes);
        json.WritePropertyName(Value);
        WriteBytes(json, record.Value, bytes);
        WriteContent(json, "key", record.KeyContent);
        WriteContent(json, "value", record.ValueContent);
        json.WriteStartArray(Headers);
        foreach (var (name, value) in record.Headers)
        {
            json.WriteStartArray();
            json.WriteStringValue(name);
            WriteBytes(json, value, bytes);
            json.WriteEndArray();
        }

        json.WriteEndArray();
        if (record.Headers.Count > 0 && MessageHead.Find(record.Headers) is { } head)
        {
            json.WritePropertyName("amqp");
            head.WriteTo(json);
        }

        more?.Invoke(json);
        json.WriteEndObject();
    }

    /// <summary>
    /// Parses a JSON line into a record; only "value" is required. Throws <see cref="FormatException"/> with a clause that describes the
    /// error.
    /// </summary>
    public static InputRecord Read(byte[] line, BytesInJson bytes)
    {
        string? field = null;
        try
        {
            using var document = JsonDocument.Parse(line);
            var record = document.RootElement;
            if (!record.TryGetProperty("value", out _))
                throw new KeyNotFoundException();
            return new(
                Field("key", key => ReadBytes(key, bytes)),
                Field("value", value => ReadBytes(value, bytes)),
                Field("headers", list => list.EnumerateArray().Select(HeaderOf).ToList()) ?? [],
                Field("timestamp", time => (long?)time.GetInt64())
            )
            {
                Partition = Field("partition", partition => (int?)partition.GetInt32()),
            };

            T? Field<T>(string name, Func<JsonElement, T> read) =>
                record.TryGetProperty(field = name, out var value) && value.ValueKind != JsonValueKind.Null ? read(value) : default;
        }
        catch (Exception e)
            when (e is JsonException or InvalidOperationException or KeyNotFoundException or FormatException or IndexOutOfRangeException)
        {
            const string Example = """{"key":"k","value":"v","headers":[["name","value"]],"timestamp":1767225600000,"partition":0}""";
            throw new FormatException(
                field is null ? $"is not a record such as {Example}" : $"has an invalid \"{field}\". Use {Example}",
                e
            );
        }

        RecordHeader HeaderOf(JsonElement header) => RecordHeader.Of(header[0].GetString() ?? "", ReadBytes(header[1], bytes));
    }

    private static byte[]? ReadBytes(JsonElement value, BytesInJson bytes) =>
        value.ValueKind switch
        {
            JsonValueKind.Null => null,
            JsonValueKind.String => bytes == BytesInJson.Base64 ? value.GetBytesFromBase64() : Encoding.UTF8.GetBytes(value.GetString()!),
            _ => value.GetProperty("base64").GetBytesFromBase64(),
        };

    /// <summary>Writes a decoded key or value in addition to its raw bytes, so that the line can still be produced unchanged.</summary>
    private static void WriteContent(Utf8JsonWriter json, string part, SchemaContent? content)
    {
        if (content is null)
            return;
        json.WriteString($"{part}Schema", content.Schema);
        json.WritePropertyName(content.Json is null ? $"{part}Error" : $"{part}Decoded");
        if (content.Json is null)
            json.WriteStringValue(content.Fault);
        else
            json.WriteRawValue(content.Json, skipInputValidation: true);
    }

    private static void WriteBytes(Utf8JsonWriter json, NullableBytes value, BytesInJson bytes)
    {
        if (value.IsNull)
        {
            json.WriteNullValue();
        }
        else if (bytes == BytesInJson.Base64)
        {
            json.WriteBase64StringValue(value.Span);
        }
        else if (IsText(value.Span))
        {
            if (!TryWritePlainText(json, value.Span))
                json.WriteStringValue(value.Span);
        }
        else if (bytes == BytesInJson.Text)
        {
            json.WriteStringValue(Encoding.UTF8.GetString(value.Span));
        }
        else
        {
            json.WriteStartObject();
            json.WriteBase64String("base64", value.Span);
            json.WriteEndObject();
        }
    }

    /// <summary>
    /// Writes short printable ASCII text, in which only quotes and backslashes need escapes. The writer's own encoder is several times
    /// slower after its first escape, and values that are JSON have many.
    /// </summary>
    private static bool TryWritePlainText(Utf8JsonWriter json, ReadOnlySpan<byte> text)
    {
        const int BytesMax = 16 << 10;
        var options = json.Options;
        if (text.Length > BytesMax || options.Indented || options.Encoder != JavaScriptEncoder.UnsafeRelaxedJsonEscaping)
            return false;
        if (text.ContainsAnyExceptInRange((byte)' ', (byte)'~'))
            return false;
        Span<byte> quoted = stackalloc byte[(2 * text.Length) + 2];
        var length = 0;
        quoted[length++] = (byte)'"';
        foreach (var character in text)
        {
            // Without a branch, which would be mispredicted at every quote.
            quoted[length] = (byte)'\\';
            length += (character == '"' ? 1 : 0) + (character == '\\' ? 1 : 0);
            quoted[length++] = character;
        }

        quoted[length++] = (byte)'"';
        json.WriteRawValue(quoted[..length], skipInputValidation: true);
        return true;
    }

    /// <summary>Returns whether the bytes are valid UTF-8 without control characters other than tabs and line endings.</summary>
    private static bool IsText(ReadOnlySpan<byte> value) =>
        !value.ContainsAnyInRange((byte)0, (byte)8) && !value.ContainsAnyInRange((byte)14, (byte)31) && Utf8.IsValid(value);
}

/// <summary>A record from the input of a command. Without a timestamp it gets the current time.</summary>
public sealed record InputRecord(byte[]? Key, byte[]? Value, IReadOnlyList<RecordHeader> Headers, long? TimestampMs)
{
    /// <summary>The partition that an exported record was in; null to select one by the key.</summary>
    public int? Partition { get; init; }
}

/// <summary>How keys and values, which are bytes, appear in JSON.</summary>
public enum BytesInJson
{
    /// <summary>Text as a string; other bytes as <c>{"base64":"..."}</c>.</summary>
    TextIfPossible,

    /// <summary>A string in base64, whatever the bytes are.</summary>
    Base64,

    /// <summary>A string in which invalid UTF-8 becomes replacement characters.</summary>
    Text,
}
