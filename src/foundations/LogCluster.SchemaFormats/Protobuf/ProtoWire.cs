using System.Buffers;
using System.Globalization;
using LogCluster.Core;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Protobuf;

/// <summary>One value on the wire: the bits of a number, or the bytes of a string or a message.</summary>
internal readonly record struct ProtoValue(ulong Bits, ReadOnlyMemory<byte> Bytes = default);

/// <summary>Protobuf's binary encoding, for messages that are known only at run time.</summary>
internal static class ProtoWire
{
    private enum WireType
    {
        Varint,
        Fixed64,
        Sized,
        GroupStart,
        GroupEnd,
        Fixed32,
    }

    /// <summary>Decodes the values of known fields, keyed by field number. A singular field has one value.</summary>
    /// <param name="onUnknown">Receives the number of each skipped field.</param>
    public static SortedDictionary<int, List<ProtoValue>> Read(
        ProtoMessage message,
        ReadOnlyMemory<byte> bytes,
        WorkBudget workBudget,
        Action<int>? onUnknown = null
    )
    {
        var (input, found) = (new ByteCursor(bytes), new SortedDictionary<int, List<ProtoValue>>());
        while (!input.Rest.IsEmpty)
        {
            var tag = input.ReadVarint();
            var value = ReadValue(input, tag, workBudget);
            if (!message.Fields.TryGetValue((int)(tag >> 3), out var field))
            {
                onUnknown?.Invoke((int)(tag >> 3));
                continue;
            }

            if (!found.TryGetValue(field.Number, out var values))
                found[field.Number] = values = [];
            if (tag == TagOf(field))
                values.Add(value);
            else if (field is { IsNumeric: true, IsRepeated: true } && tag == TagOf(field, WireType.Sized))
            {
                for (var packed = new ByteCursor(value.Bytes); !packed.Rest.IsEmpty; )
                    values.Add(ReadValue(packed, TagOf(field), workBudget));
            }
            else
                throw new SchemaException($"The field {field.Name} of {message} has no {field.TypeText}.");
        }

        foreach (var (number, values) in found.Where(one => one.Value.Count > 1 && !message.Fields[one.Key].IsRepeated))
        {
            // The last value wins, but the parts of a message are merged.
            workBudget.Spend(values.Sum(part => 4L * part.Bytes.Length));
            values[0] = message.Fields[number].Message is null
                ? values[^1]
                : new(0, values.SelectMany(part => part.Bytes.ToArray()).ToArray());
            values.RemoveRange(1, values.Count - 1);
        }

        return found;
    }

    /// <summary>Validates a message. The work depends on the fields that are present, not on the size of the schema.</summary>
    public static void Validate(ProtoMessage message, ReadOnlyMemory<byte> bytes, WorkBudget workBudget)
    {
        using var level = workBudget.Descend();
        var found = Read(message, bytes, workBudget);
        if (Array.Find(message.Required, field => !found.ContainsKey(field.Number)) is { } missing)
            throw message.Missing(missing);
        foreach (var (number, values) in found)
        {
            var field = message.Fields[number];
            if (field.Message is { } inner)
                values.ForEach(value => Validate(inner, value.Bytes, workBudget));
            else if (field.RequiresUtf8)
                values.ForEach(value => ByteCursor.AsUtf8(value.Bytes));
        }
    }

    public static void Write(ArrayBufferWriter<byte> output, ProtoField field, ProtoValue value)
    {
        output.WriteVarint(TagOf(field));
        WriteValue(output, field, value);
    }

    public static void WritePacked(ArrayBufferWriter<byte> output, ProtoField field, List<ProtoValue> values)
    {
        var packed = new ArrayBufferWriter<byte>();
        values.ForEach(value => WriteValue(packed, field, value));
        output.WriteVarint(TagOf(field, WireType.Sized));
        output.WriteVarint((ulong)packed.WrittenCount);
        output.Write(packed.WrittenSpan);
    }

    /// <summary>Formats a numeric, boolean or enum value.</summary>
    public static string TextOf(ProtoField field, ulong bits) =>
        field.Kind switch
        {
            ProtoKind.Bool => bits == 0 ? "false" : "true",
            ProtoKind.Double => BitConverter.UInt64BitsToDouble(bits).ToString(CultureInfo.InvariantCulture),
            ProtoKind.Float => BitConverter.UInt32BitsToSingle((uint)bits).ToString(CultureInfo.InvariantCulture),
            ProtoKind.Uint64 or ProtoKind.Fixed64 => $"{bits}",
            ProtoKind.Uint32 or ProtoKind.Fixed32 => $"{(uint)bits}",
            ProtoKind.Int64 or ProtoKind.Sfixed64 => $"{(long)bits}",
            ProtoKind.Sint64 => $"{ByteCursor.Unzigzag(bits)}",
            ProtoKind.Sint32 => $"{ByteCursor.Unzigzag((uint)bits)}",
            _ => field.Symbols?.Names[(int)bits].FirstOrDefault() ?? $"{(int)bits}",
        };

    /// <summary>
    /// Parses a numeric, boolean or enum value. Throws <see cref="SchemaException"/> if it does not fit the field's type.
    /// </summary>
    /// <param name="mayRound">Whether a floating-point value may lose digits, as for constants in a schema.</param>
    public static ProtoValue NumberOf(ProtoField field, string text, bool mayRound = false)
    {
        Int128? whole = Int128.TryParse(text, CultureInfo.InvariantCulture, out var parsed) ? parsed : null;
        var real = field.Kind is ProtoKind.Float or ProtoKind.Double
            ? ExactNumbers.ParseReal(text is "inf" or "-inf" ? $"{text}inity" : text, field.Kind == ProtoKind.Float, mayRound)
            : null;
        var (isInt, isLong) = (whole == (int)parsed, whole == (long)parsed);
        return new(
            field.Kind switch
            {
                ProtoKind.Bool when bool.TryParse(text, out var flag) => flag ? 1UL : 0,
                ProtoKind.Double when real is { } number => BitConverter.DoubleToUInt64Bits(number),
                ProtoKind.Float when real is { } number => BitConverter.SingleToUInt32Bits((float)number),
                ProtoKind.Enum when field.Symbols!.Numbers.Contains(text) => (ulong)field.Symbols.Numbers[text].First(),
                ProtoKind.Int32 or ProtoKind.Sfixed32 or ProtoKind.Enum when isInt => (ulong)parsed,
                ProtoKind.Int64 or ProtoKind.Sfixed64 when isLong => (ulong)parsed,
                ProtoKind.Uint32 or ProtoKind.Fixed32 when whole == (uint)parsed => (ulong)parsed,
                ProtoKind.Uint64 or ProtoKind.Fixed64 when whole == (ulong)parsed => (ulong)parsed,
                ProtoKind.Sint32 or ProtoKind.Sint64 when isInt || (isLong && field.Kind == ProtoKind.Sint64) => (ulong)(
                    (parsed << 1) ^ (parsed >> 63)
                ),
                _ => throw new SchemaException(
                    $"The field {field.Name} is {Excerpt.Of(text)}, which {field.TypeText} cannot hold exactly."
                ),
            }
        );
    }

    private static ulong TagOf(ProtoField field, WireType? type = null) => ((ulong)field.Number << 3) + (ulong)(type ?? TypeOf(field));

    private static WireType TypeOf(ProtoField field) =>
        field.Kind switch
        {
            ProtoKind.Double or ProtoKind.Fixed64 or ProtoKind.Sfixed64 => WireType.Fixed64,
            ProtoKind.Float or ProtoKind.Fixed32 or ProtoKind.Sfixed32 => WireType.Fixed32,
            ProtoKind.String or ProtoKind.Bytes or ProtoKind.Message => WireType.Sized,
            ProtoKind.Group => WireType.GroupStart,
            _ => WireType.Varint,
        };

    private static ProtoValue ReadValue(ByteCursor input, ulong tag, WorkBudget workBudget)
    {
        using var level = workBudget.Descend();
        switch (tag is < 8 or > uint.MaxValue ? WireType.GroupEnd : (WireType)(tag & 7))
        {
            case WireType.Varint:
                return new(input.ReadVarint());
            case WireType.Fixed64:
                return new(input.ReadFixed64());
            case WireType.Fixed32:
                return new(input.ReadFixed32());
            case WireType.Sized:
                return new(0, input.Read((long)input.ReadVarint()));
            case WireType.GroupStart:
                var (start, left) = (input.Rest, input.Rest.Length);
                for (; input.ReadVarint() is var inner && inner != tag + 1; left = input.Rest.Length)
                    ReadValue(input, inner, workBudget);
                return new(0, start[..^left]);
            default:
                throw new SchemaException($"{tag} is not a valid field tag.");
        }
    }

    private static void WriteValue(ArrayBufferWriter<byte> output, ProtoField field, ProtoValue value)
    {
        var type = TypeOf(field);
        if (type is WireType.Fixed32 or WireType.Fixed64)
            output.WriteFixed(value.Bits, type == WireType.Fixed32 ? 4 : 8);
        else if (type != WireType.GroupStart)
            output.WriteVarint(type == WireType.Varint ? value.Bits : (ulong)value.Bytes.Length);
        output.Write(value.Bytes.Span);
        if (type == WireType.GroupStart)
            output.WriteVarint(TagOf(field, WireType.GroupEnd));
    }
}
