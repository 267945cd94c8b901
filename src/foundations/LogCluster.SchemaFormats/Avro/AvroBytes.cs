using System.Buffers;
using System.Globalization;
using System.Numerics;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.SchemaFormats.Avro;

/// <summary>Converts <c>bytes</c> and <c>fixed</c> values to and from JSON, including decimals and durations.</summary>
internal static partial class AvroBytes
{
    public const int DurationBytes = 12;

    /// <summary>The maximum size of a decimal shown as a number, because formatting takes quadratic time.</summary>
    private const int DecimalBytesMax = 128;

    /// <summary>The JSON property that contains the raw bytes of a decimal that cannot be displayed as a number.</summary>
    private const string RawMember = "base64";

    public static void Write(AvroType type, ReadOnlyMemory<byte> bytes, Utf8JsonWriter json, WorkBudget workBudget)
    {
        if (type.IsDuration)
        {
            var input = new ByteCursor(bytes);
            var (months, days, ms) = (input.ReadFixed32(), input.ReadFixed32(), input.ReadFixed32());
            json.WriteStringValue($"P{months}M{days}DT{ms / 1_000}{IsoTime.FormatFraction(ms % 1_000 * 1_000_000L)}S");
        }
        else if (!type.IsDecimal)
        {
            json.WriteStringValue(Encoding.Latin1.GetString(bytes.Span));
        }
        else if (type.Scale is { } scale && bytes.Length is > 0 and <= DecimalBytesMax)
        {
            var unscaled = new BigInteger(bytes.Span, isBigEndian: true);
            var digits = DigitsOf(unscaled).PadLeft(scale + 1, '0');
            workBudget.Spend(2L * digits.Length);
            json.WriteRawValue($"{(unscaled.Sign < 0 ? "-" : "")}{digits[..^scale]}.{digits[^scale..]}".TrimEnd('.'));
        }
        else
        {
            json.WriteStartObject();
            json.WriteBase64String(RawMember, bytes.Span);
            json.WriteEndObject();
        }
    }

    /// <summary>Returns the bytes of a value, or null if it has the wrong form or would be rounded.</summary>
    /// <param name="isDefault">Whether the value is a field default, which is always raw bytes.</param>
    public static byte[]? Parse(AvroType type, JsonElement value, bool isDefault) =>
        (isDefault, type) switch
        {
            (false, { IsDuration: true }) => ParseDuration(value.AsText() ?? ""),
            (false, { IsDecimal: true }) => ParseDecimal(type, value),
            _ => value.AsText() is { } text && text.All(letter => letter <= byte.MaxValue) ? Encoding.Latin1.GetBytes(text) : null,
        };

    private static string DigitsOf(BigInteger number) => BigInteger.Abs(number).ToString(CultureInfo.InvariantCulture);

    private static byte[]? ParseDecimal(AvroType type, JsonElement value)
    {
        if (value.Find(RawMember) is { ValueKind: JsonValueKind.String } raw && value.GetPropertyCount() == 1)
            return raw.TryGetBytesFromBase64(out var decoded) ? decoded : null;
        if (
            type is not { Scale: { } scale, SizeBytes: <= DecimalBytesMax }
            || ExactNumbers.ParseScaled(value.ToString(), scale) is not { } unscaled
            || (type.Precision > 0 && DigitsOf(unscaled).Length > type.Precision)
        )
            return null;
        var (bytes, padding) = (unscaled.ToByteArray(isBigEndian: true), unscaled.Sign < 0 ? byte.MaxValue : byte.MinValue);
        return [.. Enumerable.Repeat(padding, Math.Max(0, type.SizeBytes - bytes.Length)), .. bytes];
    }

    private static byte[]? ParseDuration(string text)
    {
        var (match, output) = (Duration().Match(text), new ArrayBufferWriter<byte>());
        foreach (var (name, scale) in new[] { ("months", 0), ("days", 0), ("seconds", 3) })
        {
            if (!match.Success || ExactNumbers.ParseScaled($"0{match.Groups[name].Value}", scale) is not { } part || part > uint.MaxValue)
                return null;
            output.WriteFixed((uint)part, 4);
        }

        return output.WrittenSpan.ToArray();
    }

    [GeneratedRegex(@"^P(?=.)((?<months>\d{1,10})M)?((?<days>\d{1,10})D)?(T(?<seconds>[\d.]{1,20})S)?\z", RegexOptions.ExplicitCapture)]
    private static partial Regex Duration();
}
