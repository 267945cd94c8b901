using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using LogCluster.Amqp.Wire;
using LogCluster.Core.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Management;

/// <summary>Converts field tables and message properties to and from JSON, which has neither numeric widths nor byte strings.</summary>
internal static class FieldJson
{
    public static JsonObject ToJson(this FieldTable table) => ObjectOf(table.Fields);

    public static FieldTable Read(JsonElement table) =>
        FieldTable.Of(table.EnumerateObject().Select(entry => FieldOf(entry.Name, entry.Value)));

    public static JsonObject ToJson(this BasicProperties properties) => ObjectOf(properties.ToFields());

    public static MessageProperties ReadProperties(JsonInput json)
    {
        var given = BasicProperties.Names.Index().Where(name => json.Find(name.Item) is not null).ToList();
        using var bytes = new WireWriter();
        var writer = new FrameWriter(bytes, FrameType.Header, channel: 0);
        var start = bytes.Position;
        writer.Short(given.Sum(name => FlagOf(name.Index)));
        foreach (var (_, name) in given)
            _ = name switch
            {
                "headers" => writer.LongBytes(json.Table(name).Bytes.Span),
                "delivery_mode" or "priority" => writer.Raw([json.Number<byte>(name)]),
                "timestamp" => writer.LongLong(json.Number<ulong>(name)),
                _ => writer.Text(json.Name(name)),
            };
        return new(bytes.WrittenSpan[start..].ToArray());
    }

    private static int FlagOf(int index) => 0x8000 >> index;

    private static JsonObject ObjectOf(IEnumerable<Field> fields) =>
        new(
            fields.DistinctBy(field => field.Name, StringComparer.Ordinal).Select(field => KeyValuePair.Create(field.Name, ValueOf(field)))
        );

    private static JsonNode? ValueOf(Field field) =>
        field switch
        {
            { IsTextOrBytes: true } => TextOf(field.Value.Span),
            { Integer: { } number } => number,
            { Flag: { } flag } => flag,
            { Table: { } table } => table.ToJson(),
            { Items: { } items } => new JsonArray([.. items.Select(ValueOf)]),
            { Timestamp: { } seconds } => seconds,
            { Real: { } real } => NumberOf(real),
            _ => null,
        };

    private static JsonNode NumberOf(double value) => double.IsFinite(value) ? value : $"{value}";

    private static string TextOf(ReadOnlySpan<byte> bytes) =>
        Utf8.IsValid(bytes) ? Encoding.UTF8.GetString(bytes) : $"Not UTF-8, base64 is: {Convert.ToBase64String(bytes)}";

    private static Field FieldOf(string name, JsonElement value)
    {
        var key = Encoding.UTF8.GetBytes(JsonInput.Short(name));
        return value.ValueKind switch
        {
            JsonValueKind.String => Field.Of(name, value.GetString()!),
            JsonValueKind.True or JsonValueKind.False => Field.Of(name, value.GetBoolean()),
            JsonValueKind.Object => Field.Of(name, Read(value)),
            JsonValueKind.Array => Field.Of(name, value.EnumerateArray().Select(item => FieldOf("", item))),
            JsonValueKind.Number when value.TryGetInt64(out var number) => Field.Of(name, number),
            JsonValueKind.Number => Field.Of(name, BitConverter.DoubleToInt64Bits(value.GetDouble()), 'd'),
            _ => new(key, 'V', default),
        };
    }
}
