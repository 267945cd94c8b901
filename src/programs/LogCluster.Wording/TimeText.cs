using System.Globalization;
using System.Text.RegularExpressions;

namespace LogCluster.Wording;

/// <summary>Parses and prints times.</summary>
public static partial class TimeText
{
    private static bool _isLocal;

    /// <summary>
    /// Switches time formatting from UTC to the local time zone for the whole process. Call it before printing any timestamp.
    /// </summary>
    public static void UseLocalTime() => _isLocal = true;

    /// <summary>Parses a Unix time or ISO 8601 (UTC by default); otherwise returns null.</summary>
    public static long? TryParseTimeMs(string text)
    {
        if (TryParseUnixTimeMs(text) is { } milliseconds)
            return milliseconds;
        if (IsoTime().Match(text.Trim()) is not { Success: true, Groups: var parts })
            return null;
        var zone =
            parts["offset"].Success ? $"{parts["offset"]}:{(parts["minutes"].Success ? parts["minutes"] : "00")}"
            : parts["utc"].Success ? "Z"
            : "";
        return DateTimeOffset.TryParse(
            $"{parts["day"]} {(parts["time"].Success ? parts["time"].Value.Replace(',', '.') : "00:00")}{zone}",
            CultureInfo.InvariantCulture,
            (_isLocal ? DateTimeStyles.AssumeLocal : DateTimeStyles.AssumeUniversal) | DateTimeStyles.AdjustToUniversal,
            out var time
        )
            ? time.ToUnixTimeMilliseconds()
            : null;
    }

    /// <summary>
    /// Parses ms since 1970. Ten digits are seconds, as <c>date +%s</c> prints them for the years 2001 to 2286; as ms they would be a
    /// time in 1970.
    /// </summary>
    public static long? TryParseUnixTimeMs(ReadOnlySpan<char> text) =>
        !long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? null
        : number is >= 1_000_000_000 and < 10_000_000_000 ? number * 1000
        : number;

    public static string ToIso(long timestampMs) =>
        timestampMs is >= 0 and <= 253_402_300_799_999
            ? ToIso(DateTimeOffset.FromUnixTimeMilliseconds(timestampMs))
            : timestampMs.ToString(CultureInfo.InvariantCulture);

    private static string ToIso(DateTimeOffset time) =>
        _isLocal
            ? time.ToLocalTime().ToString("yyyy-MM-dd'T'HH:mm:ss.fffzzz", CultureInfo.InvariantCulture)
            : time.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    [GeneratedRegex(
        @"^(?<day>\d{4}-\d\d-\d\d)([T ](?<time>\d\d?:\d\d(:\d\d([.,]\d{1,9})?)?)"
            + @" ?((?<utc>Z|UTC|GMT)|(?<offset>[+-]\d\d)(:?(?<minutes>\d\d))?)?)?$",
        RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase
    )]
    private static partial Regex IsoTime();
}
