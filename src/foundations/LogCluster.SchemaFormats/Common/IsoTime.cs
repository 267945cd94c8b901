using System.Globalization;
using System.Text.RegularExpressions;

namespace LogCluster.SchemaFormats.Common;

/// <summary>Converts between ISO 8601 text and nanoseconds since the Unix epoch, or since midnight, without rounding.</summary>
internal static partial class IsoTime
{
    public const long NanosPerSecond = 1_000_000_000;
    public const long NanosPerDay = 86_400 * NanosPerSecond;

    /// <summary>Formats a time. Returns null outside the years 1 to 9999, or for a time of day outside one day.</summary>
    public static string? Format(Int128 nanos, TimeKind kind)
    {
        var sinceYearOne = nanos + ((Int128)DateTime.UnixEpoch.Ticks * TimeSpan.NanosecondsPerTick);
        var ticks = sinceYearOne / TimeSpan.NanosecondsPerTick;
        if (sinceYearOne < 0 || ticks > DateTime.MaxValue.Ticks || (kind == TimeKind.TimeOfDay && (nanos < 0 || nanos >= NanosPerDay)))
            return null;
        var text =
            new DateTime((long)ticks, DateTimeKind.Utc).ToString("s", CultureInfo.InvariantCulture)
            + FormatFraction((long)(sinceYearOne % NanosPerSecond));
        return kind switch
        {
            TimeKind.Date => text[..10],
            TimeKind.TimeOfDay => text[11..],
            TimeKind.Local => text,
            _ => $"{text}Z",
        };
    }

    /// <summary>Formats a fraction of a second with 0, 3, 6 or 9 digits.</summary>
    public static string FormatFraction(long nanos) =>
        nanos == 0 ? ""
        : nanos % 1_000_000 == 0 ? $".{nanos / 1_000_000:D3}"
        : nanos % 1_000 == 0 ? $".{nanos / 1_000:D6}"
        : $".{nanos:D9}";

    /// <summary>Parses a time, or returns null. Only an instant may have a time zone, and its default is UTC.</summary>
    public static Int128? Parse(string? text, TimeKind kind)
    {
        var match = Shape().Match(kind == TimeKind.TimeOfDay ? $"1970-01-01T{text}" : text ?? "");
        var (fraction, zone) = (match.Groups["fraction"], match.Groups["zone"]);
        if (!match.Success || (zone.Success && kind != TimeKind.Instant))
            return null;
        var whole = match.Value.Remove(fraction.Index, fraction.Length);
        return
            DateTimeOffset.TryParse(whole, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time)
            && ExactNumbers.ParseScaled($"0{fraction.Value}", 9) is { } nanos
            ? ((Int128)time.ToUnixTimeSeconds() * NanosPerSecond) + (long)nanos
            : null;
    }

    [GeneratedRegex(
        @"^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(?<fraction>\.\d{1,18})?)?(?<zone>Z|[+-]\d\d(:?\d\d)?)?)?\z",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex Shape();
}

/// <summary>Which components, such as date or time of day, a time value contains.</summary>
internal enum TimeKind
{
    Instant,
    Local,
    Date,
    TimeOfDay,
}
