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

    /// <summary>Parses ms since 1970 or ISO 8601 (UTC by default); otherwise returns null.</summary>
    public static long? TryParseTimeMs(string text)
    {
        if (long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var milliseconds))
            return milliseconds;
        return
            IsoTime().IsMatch(text)
            && DateTimeOffset.TryParse(
                text,
                CultureInfo.InvariantCulture,
                (_isLocal ? DateTimeStyles.AssumeLocal : DateTimeStyles.AssumeUniversal) | DateTimeStyles.AdjustToUniversal,
                out var time
            )
            ? time.ToUnixTimeMilliseconds()
            : null;
    }

    public static string ToIso(long timestampMs) =>
        timestampMs is >= 0 and <= 253_402_300_799_999
            ? ToIso(DateTimeOffset.FromUnixTimeMilliseconds(timestampMs))
            : timestampMs.ToString(CultureInfo.InvariantCulture);

    private static string ToIso(DateTimeOffset time) =>
        _isLocal
            ? time.ToLocalTime().ToString("yyyy-MM-dd'T'HH:mm:ss.fffzzz", CultureInfo.InvariantCulture)
            : time.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);

    [GeneratedRegex(@"^\d{4}-\d{2}-\d{2}([T ]\d{2}:\d{2}(:\d{2}(\.\d{1,7})?)?(Z|[+-]\d{2}:\d{2})?)?$", RegexOptions.ExplicitCapture)]
    private static partial Regex IsoTime();
}
