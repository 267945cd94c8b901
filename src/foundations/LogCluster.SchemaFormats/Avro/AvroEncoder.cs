using System.Buffers;
using System.Text;
using System.Text.Json;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>
/// Encodes JSON as Avro binary data. Accepts the output of <see cref="AvroDecoder"/>, and Avro's JSON encoding, in which a union names its
/// branch.
/// </summary>
/// <param name="isDefault">The value is the default of a field, for which the specification allows only one form.</param>
internal sealed class AvroEncoder(WorkBudget workBudget, bool isDefault)
{
    /// <summary>Whether to accept any string for bytes, fixed and enum types, as Java does when it validates a default.</summary>
    public bool AcceptsAnyString { get; init; }

    /// <summary>Encodes a value. Returns null on success, or else the path and the error, in which case the output is invalid.</summary>
    public string? TryWrite(AvroType type, JsonElement value, ArrayBufferWriter<byte> output)
    {
        using var level = workBudget.Descend();
        workBudget.Spend(value.SizeBytes() + type.Symbols.Length + type.Branches.Length);
        switch (type.Kind, value.ValueKind)
        {
            case (AvroKind.Null, JsonValueKind.Null):
                return null;
            case (AvroKind.Boolean, JsonValueKind.True or JsonValueKind.False):
                output.WriteVarint(value.GetBoolean() ? 1UL : 0);
                return null;
            case (AvroKind.Int or AvroKind.Long, _)
                when IntegerOf(type, value) is { } number && (type.Kind == AvroKind.Long || number == (int)number):
                output.WriteZigzag(number);
                return null;
            case (AvroKind.Float, _) when RealOf(type, value) is { } real:
                output.WriteFixed(BitConverter.SingleToUInt32Bits((float)real), 4);
                return null;
            case (AvroKind.Double, _) when RealOf(type, value) is { } real:
                output.WriteFixed(BitConverter.DoubleToUInt64Bits(real), 8);
                return null;
            case (AvroKind.String, JsonValueKind.String):
                WriteSized(Encoding.UTF8.GetBytes(value.GetString()!), output);
                return null;
            case (AvroKind.Bytes, _) when AvroBytes.Parse(type, value, isDefault) is { } bytes:
                WriteSized(bytes, output);
                return null;
            case (AvroKind.Fixed, _) when AvroBytes.Parse(type, value, isDefault) is { } bytes && bytes.Length == type.SizeBytes:
                output.Write(bytes);
                return null;
            case (AvroKind.Enum, JsonValueKind.String) when Array.IndexOf(type.Symbols, value.GetString()) is >= 0 and var index:
                output.WriteZigzag(index);
                return null;
            case (AvroKind.Array, JsonValueKind.Array):
                return TryWriteBlock(type, [.. value.EnumerateArray().Select((item, at) => KeyValuePair.Create($"{at}", item))], output);
            case (AvroKind.Map, JsonValueKind.Object):
                return TryWriteBlock(type, [.. value.Members()], output);
            case (AvroKind.Record, JsonValueKind.Object):
                return TryWriteRecord(type, value.Members(), output);
            case (AvroKind.Union, _):
                return TryWriteUnion(type, value, output);
            case (AvroKind.Bytes or AvroKind.Fixed or AvroKind.Enum, JsonValueKind.String) when AcceptsAnyString:
                return null;
            default:
                return Mismatch(type, value);
        }
    }

    private static string Mismatch(AvroType type, JsonElement value) =>
        $" is {value.Shown()}, which {type.Declaration.Find("logicalType")?.AsText() ?? type.ToString()} cannot hold exactly";

    private static void WriteSized(byte[] bytes, ArrayBufferWriter<byte> output)
    {
        output.WriteZigzag(bytes.Length);
        output.Write(bytes);
    }

    private long? IntegerOf(AvroType type, JsonElement value) =>
        value.ValueKind == JsonValueKind.Number && value.TryGetInt64(out var number) ? number
        : !isDefault
        && type.Time is var (kind, unitNanos)
        && IsoTime.Parse(value.AsText(), kind) is { } nanos
        && (Int128)(long)(nanos / unitNanos) * unitNanos == nanos
            ? (long)(nanos / unitNanos)
        : null;

    private double? RealOf(AvroType type, JsonElement value) =>
        value.ValueKind == JsonValueKind.Number || value.AsText() is "NaN" or "Infinity" or "-Infinity"
            ? ExactNumbers.ParseReal(value.ToString(), type.Kind == AvroKind.Float, mayRound: isDefault)
            : null;

    private string? TryWriteBlock(AvroType type, List<KeyValuePair<string, JsonElement>> items, ArrayBufferWriter<byte> output)
    {
        if (items.Count > 0)
            output.WriteZigzag(items.Count);
        foreach (var (key, item) in items)
        {
            if (type.Kind == AvroKind.Map)
                WriteSized(Encoding.UTF8.GetBytes(key), output);
            if (TryWrite(type.Element!, item, output) is { } fault)
                return $"[{Excerpt.Of(key)}]{fault}";
        }

        output.WriteZigzag(0);
        return null;
    }

    private string? TryWriteRecord(AvroType type, Dictionary<string, JsonElement> members, ArrayBufferWriter<byte> output)
    {
        foreach (var field in type.Fields)
        {
            var isGiven = members.Remove(field.Name, out var given);
            if ((isGiven ? given : field.Default) is not { } value)
                return $".{field.Name} is missing, and has no default";
            if ((isGiven || isDefault ? this : new(workBudget, isDefault: true)).TryWrite(field.Type, value, output) is { } fault)
                return $".{field.Name}{fault}";
        }

        return members.Count == 0 || isDefault ? null : $".{Excerpt.Of(members.Keys.First())} is not a field of {type}";
    }

    private string? TryWriteUnion(AvroType union, JsonElement value, ArrayBufferWriter<byte> output)
    {
        // A default belongs to the first branch that fits. Other values prefer the most specific type.
        var attempts = union
            .Branches.Index()
            .OrderBy(branch =>
                branch.Item.Kind switch
                {
                    _ when isDefault => 0,
                    AvroKind.Float => 2,
                    AvroKind.Double or AvroKind.Bytes or AvroKind.Fixed => 1,
                    _ => 0,
                }
            )
            .Select(branch => (branch.Index, Value: value));
        if (!isDefault && value.ValueKind == JsonValueKind.Object && value.GetPropertyCount() == 1)
        {
            var only = value.EnumerateObject().First();
            if (Array.FindIndex(union.Branches, branch => only.NameEquals(branch.Label)) is >= 0 and var named)
                attempts = attempts.Prepend((named, only.Value));
        }

        string? innerFault = null;
        foreach (var (index, content) in attempts)
        {
            var attempt = new ArrayBufferWriter<byte>();
            if (TryWrite(union.Branches[index], content, attempt) is not { } fault)
            {
                output.WriteZigzag(index);
                output.Write(attempt.WrittenSpan);
                return null;
            }

            innerFault ??= fault[0] == ' ' ? null : fault;
        }

        return innerFault ?? Mismatch(union, value);
    }
}
