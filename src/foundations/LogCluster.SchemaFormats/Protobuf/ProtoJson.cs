using System.Buffers;
using System.Text;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>
/// Converts Protobuf messages to and from JSON. Unlike the standard mapping, it keeps the schema's field names, includes zero values and
/// writes 64-bit integers as numbers, so that users can search for them.
/// </summary>
internal sealed class ProtoJson(WorkBudget workBudget)
{
    public void Decode(ProtoMessage message, ReadOnlyMemory<byte> bytes, Utf8JsonWriter json)
    {
        using var level = workBudget.Descend();
        var found = ProtoWire.Read(message, bytes, workBudget);
        if (
            message.IsTimestamp
            && (int)ValueOf(found, 2).Bits is var nanos
            && nanos % 100 == 0
            && JsonForms.TimeOf(((Int128)(long)ValueOf(found, 1).Bits * TimeSpan.TicksPerSecond) + (nanos / 100)) is { } time
        )
        {
            json.WriteStringValue(time);
            return;
        }

        json.WriteStartObject();
        foreach (var field in message.Fields.Values)
        {
            workBudget.Spend(WorkBudget.PartSteps + (2L * field.Name.Length));
            var values = found.GetValueOrDefault(field.Number);
            if (values is null && field.IsRequired)
                throw Missing(message, field);
            if (values is null && !field.IsImplicit && !field.IsRepeated)
                continue;
            json.WritePropertyName(field.Name);
            if (field.IsMap)
                DecodeMap(field.Message!, values ?? [], json);
            else if (field.IsRepeated)
                DecodeList(field, values ?? [], json);
            else
                DecodeValue(field, values?[0] ?? default, json);
        }

        json.WriteEndObject();
    }

    public ReadOnlyMemory<byte> Encode(ProtoMessage message, JsonElement value)
    {
        using var level = workBudget.Descend();
        var output = new ArrayBufferWriter<byte>();
        if (message.IsTimestamp && value.AsTicks() is { } ticks)
        {
            var rest = (ticks + DateTime.UnixEpoch.Ticks) % TimeSpan.TicksPerSecond;
            ProtoWire.Write(output, message.Fields[1], new((ulong)((ticks - rest) / TimeSpan.TicksPerSecond)));
            if (rest > 0)
                ProtoWire.Write(output, message.Fields[2], new((ulong)rest * 100));
            return output.WrittenMemory;
        }

        var given = Expect(value, JsonValueKind.Object, $"{message}")
            .Members()
            .Where(member => member.Value.ValueKind != JsonValueKind.Null)
            .Select(member =>
                (
                    Field: message.Named.GetValueOrDefault(member.Key)
                        ?? throw new SchemaException($"{Excerpt.Of(member.Key)} is no field of {message}."),
                    member.Value
                )
            )
            .OrderBy(member => member.Field.Number)
            .ToList();
        workBudget.Spend(message.Fields.Count);
        if (
            message.Fields.Values.Where(field => field.IsRequired).Except(given.Select(member => member.Field)).FirstOrDefault() is
            { } missing
        )
            throw Missing(message, missing);
        if (given.GroupBy(member => member.Field.Oneof).FirstOrDefault(oneof => oneof.Key is not null && oneof.Count() > 1) is { } rivals)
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

    private static SchemaException Missing(ProtoMessage message, ProtoField field) =>
        new($"The required field {field.Name} of {message} is missing.");

    private static JsonElement Expect(JsonElement value, JsonValueKind kind, string place) =>
        value.ValueKind == kind
            ? value
            : throw new SchemaException($"{place} is {value.Shown()}, which is no {kind.ToString().ToLowerInvariant()}.");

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
            { Kind: ProtoKind.String } => new(0, Encoding.UTF8.GetBytes(Expect(value, JsonValueKind.String, field.Name).GetString()!)),
            { Kind: ProtoKind.Bytes } => Expect(value, JsonValueKind.String, field.Name).TryGetBytesFromBase64(out var bytes)
                ? new(0, bytes)
                : throw new SchemaException($"{field.Name} must be in Base64."),
            _ => ProtoWire.NumberOf(field, value.ToString()),
        };
}
