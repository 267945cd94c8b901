using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;

namespace LogCluster.Protocol.Amqp;

/// <summary>Converts values between the AMQP 1.0 type system and AMQP 0-9-1 field tables. The input must have been validated.</summary>
public static class ValueConversion
{
    internal const string UuidPrefix = "urn:uuid:";

    /// <summary>Converts the entries of a map. Keys that are not text, or exceed 255 bytes, are omitted.</summary>
    public static IEnumerable<Field> ToFields(this TypedValue map) =>
        map
            .Entries.Where(static entry => entry.Key is { IsText: true, Data.Length: <= byte.MaxValue })
            .Select(static entry => entry.Value.ToField() with { NameUtf8 = entry.Key.Data });

    /// <summary>Converts a value to an unnamed field. A type that field tables lack becomes text, or bytes for a decimal.</summary>
    public static Field ToField(this TypedValue value) =>
        value switch
        {
            { IsNull: true } => new(default, 'V', default),
            { IsText: true } => new(default, 'S', value.Data),
            { Flag: { } flag } => Field.Of("", flag),
            { Code: FormatCode.Timestamp, Number: { } ms } => Field.Of("", ms / 1_000, 'T'),
            { Number: { } number } => IntegerOf(value.Code, number),
            { Code: FormatCode.Unsigned64 } => Field.Of("", $"{BinaryPrimitives.ReadUInt64BigEndian(value.Data.Span)}"),
            { Code: FormatCode.Real32 } => new(default, 'f', value.Data),
            { Code: FormatCode.Real64 } => new(default, 'd', value.Data),
            { Code: FormatCode.Uuid } => Field.Of("", $"{UuidPrefix}{new Guid(value.Data.Span, bigEndian: true)}"),
            { Code: FormatCode.Utf32 } when Rune.TryCreate(BinaryPrimitives.ReadInt32BigEndian(value.Data.Span), out var rune) => Field.Of(
                "",
                $"{rune}"
            ),
            { IsMap: true } => Field.Of("", FieldTable.Of(value.ToFields())),
            { IsList: true } or { IsArray: true } => Field.Of("", value.Items.Remaining().Select(ToField)),
            _ => new(default, 'x', value.Data),
        };

    /// <summary>Writes fields as a map with string keys. Of several fields with one name, the first is kept.</summary>
    public static ValueWriter Table(this ValueWriter writer, IEnumerable<Field> fields)
    {
        writer.Map();
        foreach (var field in fields.DistinctBy(field => field.Name, StringComparer.Ordinal))
            writer.Text(field.Name).Value(field);
        return writer.End();
    }

    /// <summary>Writes fields as a map with symbol keys. Names that are not ASCII are omitted.</summary>
    public static ValueWriter Annotations(this ValueWriter writer, IEnumerable<Field> fields)
    {
        writer.Map();
        foreach (
            var field in fields.Where(field => Ascii.IsValid(field.NameUtf8.Span)).DistinctBy(field => field.Name, StringComparer.Ordinal)
        )
            writer.Symbol(field.NameUtf8.Span).Value(field);
        return writer.End();
    }

    /// <summary>Writes the value of a field, or null for the default field.</summary>
    public static ValueWriter Value(this ValueWriter writer, Field field) =>
        field.Type switch
        {
            'S' when Utf8.IsValid(field.Value.Span) => writer.Text(field.Value.Span),
            'S' or 'x' => writer.Binary(field.Value.Span),
            't' => writer.Flag(field.Flag == true),
            'b' => writer.Fixed(FormatCode.Signed8, field.Value.Span),
            'B' => writer.Fixed(FormatCode.Unsigned8, field.Value.Span),
            's' => writer.Fixed(FormatCode.Signed16, field.Value.Span),
            'u' => writer.Fixed(FormatCode.Unsigned16, field.Value.Span),
            'I' => writer.Fixed(FormatCode.Signed32, field.Value.Span),
            'i' => writer.Fixed(FormatCode.Unsigned32, field.Value.Span),
            'l' or 'L' => writer.Fixed(FormatCode.Signed64, field.Value.Span),
            'f' => writer.Fixed(FormatCode.Real32, field.Value.Span),
            'd' or 'D' => writer.Number(FormatCode.Real64, BitConverter.DoubleToInt64Bits(field.Real!.Value)),
            'T' => writer.Number(FormatCode.Timestamp, MillisecondsOf(field.Timestamp!.Value)),
            'F' => writer.Table(field.Table!.Value.Fields),
            'A' => field.Items!.Aggregate(writer.List(), Value).End(),
            _ => writer.Null(),
        };

    /// <summary>
    /// Converts a timestamp in seconds. Some publishers send milliseconds, and clients fail to decode a time after the year 9999.
    /// </summary>
    private static long? MillisecondsOf(ulong timestamp) =>
        timestamp <= (ulong)DateTimeOffset.MaxValue.ToUnixTimeSeconds() ? (long)timestamp * 1_000
        : timestamp <= (ulong)DateTimeOffset.MaxValue.ToUnixTimeMilliseconds() ? (long)timestamp
        : null;

    private static Field IntegerOf(FormatCode code, long number)
    {
        var (type, width) = code switch
        {
            FormatCode.Signed8 => ('b', 1),
            FormatCode.Unsigned8 => ('B', 1),
            FormatCode.Signed16 => ('s', 2),
            FormatCode.Unsigned16 => ('u', 2),
            FormatCode.Signed32 or FormatCode.SmallInt => ('I', 4),
            FormatCode.Unsigned32 or FormatCode.SmallUInt or FormatCode.UInt0 => ('i', 4),
            _ => ('l', 8),
        };
        return new(default, type, Field.Of("", number).Value[^width..]);
    }
}
