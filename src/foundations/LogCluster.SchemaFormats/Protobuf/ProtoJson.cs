using System.Buffers;
using System.Text;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// Converts Protobuf messages to and from JSON. Unlike the standard mapping, it keeps the schema's field names, includes zero values and
/// writes 64-bit integers as numbers, so that users can search for them. Well-known types use the standard mapping.
/// </summary>
/// <param name="messages">The types that an Any can contain, by full name.</param>
internal sealed class ProtoJson(Dictionary<string, ProtoMessage> messages, WorkBudget workBudget)
{
    private const string TypeMember = "@type";

    public void Decode(ProtoMessage message, ReadOnlyMemory<byte> bytes, Utf8JsonWriter json)
    {
        using var level = workBudget.Descend();
        var found = ProtoWire.Read(message, bytes, workBudget);
        if (TryDecodeWellKnown(message, found, json))
            return;
        json.WriteStartObject();
        DecodeMembers(message, found, json);
        json.WriteEndObject();
    }

    public ReadOnlyMemory<byte> Encode(ProtoMessage message, JsonElement value)
    {
        using var level = workBudget.Descend();
        if (message.WellKnownName == "Any" && value.Find(TypeMember)?.AsText() is { } url)
            return EncodeAny(message, url, value.Members());
        return EncodeMembers(message, WellKnownJson.Expand(message, value) ?? Expect(value, JsonValueKind.Object, $"{message}").Members());
    }

    private bool TryDecodeWellKnown(ProtoMessage message, SortedDictionary<int, List<ProtoValue>> found, Utf8JsonWriter json)
    {
        switch (message.WellKnownName)
        {
            case null:
                return false;
            case "Value":
                // JSON would turn NaN into a string, and a missing kind into null.
                if (found.Count != 1 || !double.IsFinite(BitConverter.UInt64BitsToDouble(ValueOf(found, 2).Bits)))
                    throw new SchemaException("A google.protobuf.Value must have one kind, and its number must be finite.");
                DecodeField(message.Fields[found.Keys.First()], found.Values.First(), json);
                return true;
            case "Any" when Encoding.UTF8.GetString(ByteCursor.AsUtf8(ValueOf(found, 1).Bytes)) is var url && FindType(url) is { } type:
                DecodeAny(url, type, ValueOf(found, 2).Bytes, json);
                return true;
            case "Int64Value" or "UInt64Value":
                json.WriteStringValue(TextOf(message.Fields[1], ValueOf(found, 1)));
                return true;
            case var _ when WellKnownJson.IsItsOnlyField(message):
                DecodeField(message.Fields[1], found.GetValueOrDefault(1), json);
                return true;
            case var _ when WellKnownJson.Format(message, found) is { } text:
                json.WriteStringValue(text);
                return true;
            default:
                return false;
        }
    }

    private ProtoMessage? FindType(string url) => messages.GetValueOrDefault($".{url[(url.LastIndexOf('/') + 1)..]}");

    private void DecodeAny(string url, ProtoMessage type, ReadOnlyMemory<byte> bytes, Utf8JsonWriter json)
    {
        json.WriteStartObject();
        json.WriteString(TypeMember, url);
        if (WellKnownJson.HasOwnForm(type))
        {
            json.WritePropertyName("value");
            Decode(type, bytes, json);
        }
        else
        {
            DecodeMembers(type, ProtoWire.Read(type, bytes, workBudget), json);
        }

        json.WriteEndObject();
    }

    private ReadOnlyMemory<byte> EncodeAny(ProtoMessage any, string url, Dictionary<string, JsonElement> members)
    {
        var type = FindType(url)
            ?? throw new SchemaException($"The schema has no type {Excerpt.Of(url)}. Give type_url and value instead.");
        members.Remove(TypeMember);
        // Google's libraries disagree on whether Empty has a "value" member.
        var content =
            (WellKnownJson.HasOwnForm(type) || type.WellKnownName == "Empty")
            && members.Count == 1
            && members.TryGetValue("value", out var value)
                ? Encode(type, value)
                : EncodeMembers(type, members);
        var output = new ArrayBufferWriter<byte>();
        ProtoWire.Write(output, any.Fields[1], new(0, Encoding.UTF8.GetBytes(url)));
        if (!content.IsEmpty)
            ProtoWire.Write(output, any.Fields[2], new(0, content));
        return output.WrittenMemory;
    }

    private void DecodeMembers(ProtoMessage message, SortedDictionary<int, List<ProtoValue>> found, Utf8JsonWriter json)
    {
        workBudget.Spend(2L * message.Fields.Count);
        foreach (var field in message.Fields.Values)
        {
            var values = found.GetValueOrDefault(field.Number);
            if (values is null && field.IsRequired)
                throw message.Missing(field);
            if (values is null && !field.IsImplicit && !field.IsRepeated)
                continue;
            workBudget.Spend(WorkBudget.PartSteps + (2L * field.Name.Length));
            json.WritePropertyName(field.Name);
            DecodeField(field, values, json);
        }
    }

    private void DecodeField(ProtoField field, List<ProtoValue>? values, Utf8JsonWriter json)
    {
        if (field.IsMap)
            DecodeMap(field.Message!, values ?? [], json);
        else if (field.IsRepeated)
            DecodeList(field, values ?? [], json);
        else
            DecodeValue(field, values?[0] ?? default, json);
    }

    private ReadOnlyMemory<byte> EncodeMembers(ProtoMessage message, Dictionary<string, JsonElement> members)
    {
        var output = new ArrayBufferWriter<byte>();
        var given = members
            .Where(member => member.Value.ValueKind != JsonValueKind.Null || HoldsNull(message.Named.GetValueOrDefault(member.Key)))
            .Select(member =>
                (
                    Field: message.Named.GetValueOrDefault(member.Key)
                        ?? throw new SchemaException($"{Excerpt.Of(member.Key)} is not a field of {message}."),
                    member.Value
                )
            )
            .OrderBy(member => member.Field.Number)
            .ToList();
        workBudget.Spend(message.Fields.Count);
        if (message.Required.Except(given.Select(member => member.Field)).FirstOrDefault() is { } missing)
            throw message.Missing(missing);
        if (given.GroupBy(member => member.Field.Oneof ?? -member.Field.Number).FirstOrDefault(oneof => oneof.Count() > 1) is { } rivals)
            throw new SchemaException($"Only one of {string.Join(" and ", rivals.Select(member => member.Field.Name))} may have a value.");
        foreach (var (field, member) in given)
        {
            // As other writers do, so that an equal key has equal bytes.
            var values = ValuesOf(field, member)
                .Where(one => field.IsRepeated || !field.IsImplicit || one is not { Bits: 0, Bytes.IsEmpty: true })
                .ToList();
            if (field.IsPacked && values.Count > 0)
                ProtoWire.WritePacked(output, field, values);
            else
                values.ForEach(one => ProtoWire.Write(output, field, one));
        }

        return output.WrittenMemory;
    }

    private static ProtoValue ValueOf(SortedDictionary<int, List<ProtoValue>> found, int number) =>
        found.GetValueOrDefault(number) is [.., var last] ? last : default;

    /// <summary>Returns whether null is a value of the field, rather than its absence.</summary>
    private static bool HoldsNull(ProtoField? field) =>
        field is { IsRepeated: false } and ({ IsNullValue: true } or { Message.WellKnownName: "Value" });

    private static JsonElement Expect(JsonElement value, JsonValueKind kind, string place) =>
        value.ValueKind == kind
            ? value
            : throw new SchemaException($"{place} is {value.Shown()}, which is not a valid {kind.ToString().ToLowerInvariant()}.");

    private void DecodeList(ProtoField field, List<ProtoValue> values, Utf8JsonWriter json)
    {
        json.WriteStartArray();
        values.ForEach(value => DecodeValue(field, value, json));
        json.WriteEndArray();
    }

    private void DecodeMap(ProtoMessage entry, List<ProtoValue> values, Utf8JsonWriter json)
    {
        json.WriteStartObject();
        foreach (var pair in values.Select(value => ProtoWire.Read(entry, value.Bytes, workBudget)))
        {
            if (entry.Fields[1].IsNumeric)
                json.WritePropertyName(TextOf(entry.Fields[1], ValueOf(pair, 1)));
            else
                json.WritePropertyName(ByteCursor.AsUtf8(ValueOf(pair, 1).Bytes));
            DecodeValue(entry.Fields[2], ValueOf(pair, 2), json);
        }

        json.WriteEndObject();
    }

    private string TextOf(ProtoField field, ProtoValue value)
    {
        var text = ProtoWire.TextOf(field, value.Bits);
        workBudget.Spend(2L * text.Length);
        return text;
    }

    private void DecodeValue(ProtoField field, ProtoValue value, Utf8JsonWriter json)
    {
        if (field.Message is { } message)
            Decode(message, value.Bytes, json);
        else if (field.IsNullValue && value.Bits == 0)
            json.WriteNullValue();
        else if (field.Kind == ProtoKind.String)
            json.WriteStringValue(ByteCursor.AsUtf8(value.Bytes));
        else if (field.Kind == ProtoKind.Bytes)
            json.WriteBase64StringValue(value.Bytes.Span);
        else if (TextOf(field, value) is var text && (field.Kind == ProtoKind.Bool || char.IsAsciiDigit(text.TrimStart('-')[0])))
            json.WriteRawValue(text, skipInputValidation: true);
        else
            json.WriteStringValue(text);
    }

    private IEnumerable<ProtoValue> ValuesOf(ProtoField field, JsonElement value) =>
        field.IsMap
            ? Expect(value, JsonValueKind.Object, field.Name).Members().Select(pair => EntryOf(field.Message!, pair.Key, pair.Value))
        : field.IsRepeated ? Expect(value, JsonValueKind.Array, field.Name).EnumerateArray().Select(item => EncodeValue(field, item))
        : [EncodeValue(field, value)];

    private ProtoValue EntryOf(ProtoMessage entry, string key, JsonElement value)
    {
        var output = new ArrayBufferWriter<byte>();
        ProtoWire.Write(
            output,
            entry.Fields[1],
            entry.Fields[1].IsNumeric ? ProtoWire.NumberOf(entry.Fields[1], key) : new(0, Encoding.UTF8.GetBytes(key))
        );
        ProtoWire.Write(output, entry.Fields[2], EncodeValue(entry.Fields[2], value));
        return new(0, output.WrittenMemory);
    }

    private ProtoValue EncodeValue(ProtoField field, JsonElement value) =>
        field switch
        {
            { Message: { } message } => new(0, Encode(message, value)),
            { IsNullValue: true } when value.ValueKind == JsonValueKind.Null => default,
            { Kind: ProtoKind.String } => new(0, Encoding.UTF8.GetBytes(Expect(value, JsonValueKind.String, field.Name).GetString()!)),
            { Kind: ProtoKind.Bytes } => Expect(value, JsonValueKind.String, field.Name).TryGetBytesFromBase64(out var bytes)
                ? new(0, bytes)
                : throw new SchemaException($"{field.Name} must be in Base64."),
            _ => ProtoWire.NumberOf(field, value.ToString()),
        };
}
