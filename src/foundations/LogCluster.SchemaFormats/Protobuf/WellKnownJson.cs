using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// The canonical JSON forms of Protobuf's well-known types ("ProtoJSON Format"). A value without such a form, such as a timestamp beyond
/// the year 9999, is an ordinary object with its fields.
/// </summary>
internal static class WellKnownJson
{
    /// <summary>The longest Duration: 10,000 years.</summary>
    private const long DurationSecondsMax = 315_576_000_000;

    /// <summary>Returns whether a type is written as the value of its only field: a wrapper, Struct or ListValue.</summary>
    public static bool IsItsOnlyField(ProtoMessage type) =>
        type.WellKnownName is "Struct" or "ListValue" || type is { WellKnownName: not null, Descriptor.Field: [{ Name: "value" }] };

    public static bool HasOwnForm(ProtoMessage type) =>
        IsItsOnlyField(type) || type.WellKnownName is "Any" or "Value" or "Timestamp" or "Duration" or "FieldMask";

    /// <summary>Returns the string form of a Timestamp, Duration or FieldMask; null for other types and for invalid values.</summary>
    public static string? Format(ProtoMessage type, SortedDictionary<int, List<ProtoValue>> found)
    {
        var (first, second) = (found.GetValueOrDefault(1, []), found.GetValueOrDefault(2, []));
        var (seconds, nanos) = ((long)first.FirstOrDefault().Bits, (long)(int)second.FirstOrDefault().Bits);
        switch (type.WellKnownName)
        {
            case "Timestamp" when nanos is >= 0 and < IsoTime.NanosPerSecond:
                return IsoTime.Format(((Int128)seconds * IsoTime.NanosPerSecond) + nanos, TimeKind.Instant);
            case "Duration" when IsDuration(seconds) && Math.Abs(nanos) < IsoTime.NanosPerSecond && Math.Sign(seconds) * nanos >= 0:
                return $"{(seconds < 0 || nanos < 0 ? "-" : "")}{Math.Abs(seconds)}{IsoTime.FormatFraction(Math.Abs(nanos))}s";
            case "FieldMask":
                var paths = first.ConvertAll(path => Encoding.UTF8.GetString(ByteCursor.AsUtf8(path.Bytes)));
                var text = string.Join(',', paths.Select(ProtoParser.CamelCase));
                return PathsOf(text).SequenceEqual(paths, StringComparer.Ordinal) ? text : null;
            default:
                return null;
        }
    }

    /// <summary>Converts a well-known type's canonical JSON to its message fields; null if the value is not in canonical form.</summary>
    public static Dictionary<string, JsonElement>? Expand(ProtoMessage type, JsonElement value) =>
        (type.WellKnownName, value.AsText()) switch
        {
            ("Value", _) => Only(KindOf(value), value),
            ("Struct", _) => Only("fields", value),
            _ when IsItsOnlyField(type) && value.ValueKind is not (JsonValueKind.Object or JsonValueKind.Null) => Only(
                type.Fields[1].Name,
                value
            ),
            ("FieldMask", { } text) => MembersOf(new() { ["paths"] = new JsonArray([.. PathsOf(text).Select(path => (JsonNode)path)]) }),
            ("Timestamp", { } text) when IsoTime.Parse(text, TimeKind.Instant) is { } nanos => Split(
                nanos,
                ((nanos % IsoTime.NanosPerSecond) + IsoTime.NanosPerSecond) % IsoTime.NanosPerSecond
            ),
            ("Duration", [.. var number, 's'])
                when ExactNumbers.ParseScaled(number, 9) is { } nanos
                    && IsDuration(long.CreateSaturating(nanos / IsoTime.NanosPerSecond)) => Split(
                (Int128)nanos,
                (Int128)nanos % IsoTime.NanosPerSecond
            ),
            ("Timestamp" or "Duration", not null) => throw new SchemaException($"{value.Shown()} is not a valid {type}."),
            _ => null,
        };

    private static bool IsDuration(long seconds) => seconds is >= -DurationSecondsMax and <= DurationSecondsMax;

    private static Dictionary<string, JsonElement> Only(string name, JsonElement value) => new(StringComparer.Ordinal) { [name] = value };

    private static Dictionary<string, JsonElement> MembersOf(JsonObject json) =>
        JsonForms.Parse(JsonForms.Write(output => json.WriteTo(output))).Members();

    private static Dictionary<string, JsonElement> Split(Int128 nanos, Int128 fraction) =>
        MembersOf(new() { ["seconds"] = (long)((nanos - fraction) / IsoTime.NanosPerSecond), ["nanos"] = (int)fraction });

    private static string[] PathsOf(string mask) =>
        string.Concat(mask.Select(letter => char.IsAsciiLetterUpper(letter) ? $"_{char.ToLowerInvariant(letter)}" : $"{letter}"))
            .Split(',', StringSplitOptions.RemoveEmptyEntries);

    private static string KindOf(JsonElement value) =>
        value.ValueKind switch
        {
            JsonValueKind.Null => "null_value",
            JsonValueKind.Number => "number_value",
            JsonValueKind.String => "string_value",
            JsonValueKind.Object => "struct_value",
            JsonValueKind.Array => "list_value",
            _ => "bool_value",
        };
}
