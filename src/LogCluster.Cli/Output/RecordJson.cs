using System.Text;
using System.Text.Json;
using LogCluster.Admin.Logs;

namespace LogCluster.Cli.Output;

/// <summary>Writes a record as a JSON object.</summary>
internal static class RecordJson
{
    private static readonly UTF8Encoding Strict = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    public static void Write(Utf8JsonWriter json, ConsumedRecord record, BytesInJson bytes, Action<Utf8JsonWriter>? more = null)
    {
        json.WriteStartObject();
        json.WriteString("topic", record.Partition.Topic);
        json.WriteNumber("partition", record.Partition.Partition);
        json.WriteNumber("offset", record.Offset);
        json.WriteNumber("leaderEpoch", record.LeaderEpoch);
        json.WriteNumber("timestamp", record.TimestampMs);
        json.WriteString("timestampType", record.TimestampType.ToString());
        json.WritePropertyName("key");
        WriteBytes(json, record.Key, bytes);
        json.WritePropertyName("value");
        WriteBytes(json, record.Value, bytes);
        json.WriteStartArray("headers");
        foreach (var (name, value) in record.Headers)
        {
            json.WriteStartArray();
            json.WriteStringValue(name);
            WriteBytes(json, value, bytes);
            json.WriteEndArray();
        }

        json.WriteEndArray();
        more?.Invoke(json);
        json.WriteEndObject();
    }

    private static void WriteBytes(Utf8JsonWriter json, byte[]? value, BytesInJson bytes)
    {
        if (value is null)
        {
            json.WriteNullValue();
        }
        else if (bytes == BytesInJson.Base64)
        {
            json.WriteBase64StringValue(value);
        }
        else if (bytes == BytesInJson.Text || IsText(value))
        {
            json.WriteStringValue(Encoding.UTF8.GetString(value));
        }
        else
        {
            json.WriteStartObject();
            json.WriteBase64String("base64", value);
            json.WriteEndObject();
        }
    }

    /// <summary>Valid UTF-8 without control characters other than tabs and line ends.</summary>
    private static bool IsText(byte[] value)
    {
        if (value.AsSpan().IndexOfAnyInRange((byte)0, (byte)8) >= 0 || value.AsSpan().IndexOfAnyInRange((byte)14, (byte)31) >= 0)
            return false;
        try
        {
            Strict.GetCharCount(value);
            return true;
        }
        catch (DecoderFallbackException)
        {
            return false;
        }
    }
}

/// <summary>How keys and values, which are bytes, appear in JSON.</summary>
internal enum BytesInJson
{
    /// <summary>Text as a string; other bytes as <c>{"base64":"..."}</c>.</summary>
    TextIfPossible,

    /// <summary>A string in base64, whatever the bytes are.</summary>
    Base64,

    /// <summary>A string, with replacement characters for bytes that are no text.</summary>
    Text,
}
