using System.Collections;
using System.Globalization;
using System.Text.Encodings.Web;
using System.Text.Json;

namespace LogCluster.Cli.Output;

/// <summary>Formats output values as JSON.</summary>
internal static class JsonText
{
    /// <summary>The writer options. HTML escaping is off, so that the '+' of base64 stays readable.</summary>
    public static readonly JsonWriterOptions Options = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    public static void WriteValue(Utf8JsonWriter json, object? value)
    {
        switch (value)
        {
            case null:
                json.WriteNullValue();
                break;
            case bool flag:
                json.WriteBooleanValue(flag);
                break;
            case string text:
                json.WriteStringValue(text);
                break;
            case sbyte or short or ushort or int or uint or long:
                json.WriteNumberValue(Convert.ToInt64(value));
                break;
            case double number:
                json.WriteNumberValue(number);
                break;
            case IEnumerable list:
                json.WriteStartArray();
                foreach (var item in list)
                    WriteValue(json, item);
                json.WriteEndArray();
                break;
            default:
                json.WriteStringValue(value.ToString());
                break;
        }
    }
}

/// <summary>Formats output values as text for table and CSV cells.</summary>
internal static class CellText
{
    public static string Of(object? value) =>
        value switch
        {
            null => "",
            string text => text,
            bool flag => flag ? "true" : "false",
            double number => number.ToString("0.###", CultureInfo.InvariantCulture),
            IEnumerable list => string.Join(',', list.Cast<object?>().Select(Of)),
            _ => string.Create(CultureInfo.InvariantCulture, $"{value}"),
        };
}
