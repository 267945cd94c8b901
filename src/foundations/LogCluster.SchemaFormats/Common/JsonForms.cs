using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using LogCluster.Core;

namespace LogCluster.SchemaFormats.Common;

/// <summary>Reads and writes JSON in the same way for all formats.</summary>
public static class JsonForms
{
    private const int DepthMax = 200;

    public static JsonElement Parse(ReadOnlySpan<byte> json) => JsonElement.Parse(json, new() { MaxDepth = DepthMax });

    /// <summary>Parses schema text as JSON. Allows comments, as Avro's Java parser does.</summary>
    public static JsonElement ParseSchema(string text) =>
        JsonElement.Parse(text, new() { MaxDepth = DepthMax, CommentHandling = JsonCommentHandling.Skip });

    public static byte[] Write(Action<Utf8JsonWriter> write)
    {
        var output = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(output, new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping }))
            write(json);
        return output.WrittenSpan.ToArray();
    }

    public static string TextOf(Action<Utf8JsonWriter> write) => Encoding.UTF8.GetString(Write(write));

    public static JsonElement? Find(this JsonElement parent, string name) =>
        parent.ValueKind == JsonValueKind.Object && parent.TryGetProperty(name, out var found) ? found : null;

    public static string? AsText(this JsonElement value) => value.ValueKind == JsonValueKind.String ? value.GetString() : null;

    public static int? AsInt(this JsonElement value) =>
        value.ValueKind == JsonValueKind.Number && value.TryGetInt32(out var number) ? number : null;

    public static int SizeBytes(this JsonElement value) => System.Runtime.InteropServices.JsonMarshal.GetRawUtf8Value(value).Length;

    public static string Shown(this JsonElement value) => Excerpt.Of(value.GetRawText());

    /// <summary>Returns the members of an object. For duplicate names, the last wins.</summary>
    public static Dictionary<string, JsonElement> Members(this JsonElement value)
    {
        var members = new Dictionary<string, JsonElement>(StringComparer.Ordinal);
        foreach (var member in value.EnumerateObject())
            members[member.Name] = member.Value;
        return members;
    }

    /// <summary>Returns a canonical string that is identical for equal values, such as 1 and 1.0.</summary>
    public static string Identity(this JsonElement value) => TextOf(json => WriteSorted(json, value, unifiesNumbers: true));

    public static void WriteSorted(Utf8JsonWriter json, JsonElement value, bool unifiesNumbers = false)
    {
        switch (value.ValueKind)
        {
            case JsonValueKind.Object:
                json.WriteStartObject();
                foreach (var (name, member) in value.Members().OrderBy(member => member.Key, StringComparer.Ordinal))
                {
                    json.WritePropertyName(name);
                    WriteSorted(json, member, unifiesNumbers);
                }

                json.WriteEndObject();
                break;
            case JsonValueKind.Array:
                json.WriteStartArray();
                foreach (var item in value.EnumerateArray())
                    WriteSorted(json, item, unifiesNumbers);
                json.WriteEndArray();
                break;
            case JsonValueKind.Number when unifiesNumbers && value.TryGetDecimal(out var number):
                json.WriteRawValue(number.ToString("G29", CultureInfo.InvariantCulture));
                break;
            default:
                value.WriteTo(json);
                break;
        }
    }

    /// <summary>Writes a floating-point number. NaN and the infinities become strings, because JSON cannot represent them.</summary>
    public static void WriteReal(this Utf8JsonWriter json, double value, bool isSingle)
    {
        if (!double.IsFinite(value))
            json.WriteStringValue(value.ToString(CultureInfo.InvariantCulture));
        else if (isSingle)
            json.WriteNumberValue((float)value);
        else
            json.WriteNumberValue(value);
    }
}
