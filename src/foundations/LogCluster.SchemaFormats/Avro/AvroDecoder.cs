using System.Buffers;
using System.Text;
using System.Text.Json;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>
/// Decodes Avro binary data to readable JSON: most unions become their bare value, decimals become numbers, and times use ISO 8601.
/// </summary>
internal sealed class AvroDecoder(ByteCursor input, Utf8JsonWriter json, WorkBudget workBudget)
{
    /// <summary>Whether to validate only. The JSON output then omits schema text and is not buffered.</summary>
    public bool OnlyChecks { get; init; }

    public void Read(AvroType type)
    {
        using var level = workBudget.Descend();
        if (OnlyChecks)
            json.Flush();
        switch (type.Kind)
        {
            case AvroKind.Null:
                json.WriteNullValue();
                break;
            case AvroKind.Boolean:
                json.WriteBooleanValue(
                    input.Read(1).Span[0] is <= 1 and var flag ? flag == 1 : throw new SchemaException("A boolean is neither 0 nor 1.")
                );
                break;
            case AvroKind.Int or AvroKind.Long:
                WriteInteger(type, input.ReadZigzag());
                break;
            case AvroKind.Float:
                json.WriteReal(BitConverter.UInt32BitsToSingle(input.ReadFixed32()), isSingle: true);
                break;
            case AvroKind.Double:
                json.WriteReal(BitConverter.UInt64BitsToDouble(input.ReadFixed64()), isSingle: false);
                break;
            case AvroKind.String:
                json.WriteStringValue(ReadString());
                break;
            case AvroKind.Bytes or AvroKind.Fixed:
                WriteBytes(type, input.Read(type.Kind == AvroKind.Fixed ? type.SizeBytes : input.ReadZigzag()));
                break;
            case AvroKind.Enum:
                json.WriteStringValue(Paid(Choose(type.Symbols, type)));
                break;
            case AvroKind.Union:
                ReadBranch(type, Choose(type.Branches, type));
                break;
            case AvroKind.Array:
                json.WriteStartArray();
                ReadBlocks(type);
                json.WriteEndArray();
                break;
            case AvroKind.Map:
                json.WriteStartObject();
                ReadBlocks(type);
                json.WriteEndObject();
                break;
            default:
                json.WriteStartObject();
                foreach (var field in type.Fields)
                {
                    json.WritePropertyName(Paid(field.Name));
                    Read(field.Type);
                }

                json.WriteEndObject();
                break;
        }
    }

    /// <summary>
    /// Charges schema text to the work budget, because it makes the output larger than the input, and returns the text to write.
    /// </summary>
    private string Paid(string text)
    {
        if (OnlyChecks)
            return "";
        workBudget.Spend(2L * text.Length);
        return text;
    }

    private ReadOnlySpan<byte> ReadString() => ByteCursor.AsUtf8(input.Read(input.ReadZigzag()));

    private T Choose<T>(T[] choices, AvroType type) =>
        input.ReadZigzag() is var index && (ulong)index < (ulong)choices.Length
            ? choices[index]
            : throw new SchemaException($"{type} has no choice {index}.");

    private void ReadBranch(AvroType union, AvroType branch)
    {
        if (OnlyChecks || !IsAmbiguous(union, branch))
        {
            Read(branch);
            return;
        }

        json.WriteStartObject();
        json.WritePropertyName(Paid(branch.Label));
        Read(branch);
        json.WriteEndObject();
    }

    /// <summary>Returns whether the next value must name its branch, because the encoder might choose another one.</summary>
    private bool IsAmbiguous(AvroType union, AvroType branch)
    {
        workBudget.Spend(union.Branches.Length);
        if (branch.IsObject)
            return union.HasRivalObjects || (PeekOnlyMember(branch) is { } name && Array.Exists(union.Branches, one => one.Label == name));
        if (
            branch.Kind is AvroKind.Null or AvroKind.Boolean or AvroKind.Array
            || union.Branches.Count(one => one.Kind != AvroKind.Null) == 1
        )
            return false;
        var bare = JsonForms.Parse(JsonForms.Write(output => new AvroDecoder(new(input.Rest), output, workBudget).Read(branch)));
        var encoded = new ArrayBufferWriter<byte>();
        return new AvroEncoder(workBudget, isDefault: false).TryWrite(union, bare, encoded) is not null
            || union.Branches[new ByteCursor(encoded.WrittenMemory).ReadZigzag()] != branch;
    }

    /// <summary>Peeks at the member name of the next record or map, if it may have exactly one member. Otherwise returns null.</summary>
    private string? PeekOnlyMember(AvroType type)
    {
        if (type.Kind == AvroKind.Record)
            return type.Fields is [var only] ? only.Name : null;
        var ahead = new ByteCursor(input.Rest);
        var count = ahead.ReadZigzag();
        if (count < 0)
            ahead.ReadZigzag();
        return count is 1 or -1 ? Encoding.UTF8.GetString(ahead.Read(ahead.ReadZigzag()).Span) : null;
    }

    private void ReadBlocks(AvroType type)
    {
        while (input.ReadZigzag() is not 0 and var count)
        {
            // The size of the block follows a negative count.
            if (count < 0)
                input.ReadZigzag();
            for (var left = Math.Abs(count); left > 0; left--)
            {
                if (type.Kind == AvroKind.Map)
                    json.WritePropertyName(ReadString());
                Read(type.Element!);
            }
        }
    }

    private void WriteInteger(AvroType type, long value)
    {
        if (type.Kind == AvroKind.Int && value != (int)value)
            throw new SchemaException($"{value} is too large for an int.");
        if (!OnlyChecks && type.Time is var (kind, unitNanos) && IsoTime.Format((Int128)value * unitNanos, kind) is { } time)
            json.WriteStringValue(time);
        else
            json.WriteNumberValue(value);
    }

    private void WriteBytes(AvroType type, ReadOnlyMemory<byte> bytes)
    {
        if (OnlyChecks)
            json.WriteNullValue();
        else
            AvroBytes.Write(type, bytes, json, workBudget);
    }
}
