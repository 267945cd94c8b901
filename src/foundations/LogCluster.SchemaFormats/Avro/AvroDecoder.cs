using System.Globalization;
using System.Numerics;
using System.Text;
using System.Text.Json;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>
/// Decodes Avro binary data to readable JSON: most unions become their bare value, decimals become numbers, and times use ISO 8601.
/// </summary>
internal sealed class AvroDecoder(ByteCursor input, Utf8JsonWriter json, WorkBudget workBudget)
{
    /// <summary>
    /// The maximum size of a decimal shown as a number. Longer decimals are shown as bytes, because formatting takes quadratic time.
    /// </summary>
    public const int DecimalBytesMax = 128;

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
                WriteBytes(type, input.Read(type.Kind == AvroKind.Fixed ? type.SizeBytes : input.ReadZigzag()).Span);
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
        if (!union.HasRivalObjects || !branch.IsObject)
        {
            Read(branch);
            return;
        }

        json.WriteStartObject();
        json.WritePropertyName(Paid(branch.Label));
        Read(branch);
        json.WriteEndObject();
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
        if (type.UnitTicks == 0 || JsonForms.TimeOf((Int128)value * type.UnitTicks) is not { } time)
            json.WriteNumberValue(value);
        else if (type.Kind == AvroKind.Int)
            json.WriteStringValue(time.ToString("yyyy-MM-dd", CultureInfo.InvariantCulture));
        else
            json.WriteStringValue(time);
    }

    private void WriteBytes(AvroType type, ReadOnlySpan<byte> bytes)
    {
        if (OnlyChecks || type.Scale is not { } scale || bytes.Length is 0 or > DecimalBytesMax)
        {
            json.WriteStringValue(Encoding.Latin1.GetString(bytes));
            return;
        }

        var unscaled = new BigInteger(bytes, isBigEndian: true);
        var digits = Paid(BigInteger.Abs(unscaled).ToString(CultureInfo.InvariantCulture).PadLeft(scale + 1, '0'));
        json.WriteRawValue($"{(unscaled.Sign < 0 ? "-" : "")}{digits[..^scale]}.{digits[^scale..]}".TrimEnd('.'));
    }
}
